//! Two causes never share a signature.
