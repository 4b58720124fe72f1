//! All tests of the clients and workloads are one program, so that they are built and run quickly.

mod clients;
mod etcd;
mod lost_changes;
mod responses;
