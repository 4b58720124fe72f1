//! The proof of service reaches each group and each own operation.
