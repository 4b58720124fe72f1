"""A thread panics in a Rust program that uses log-panics."""

import sys
import threading

from store import serve

LOG = "2027-01-04T08:00:00.123Z ERROR [panic] thread 'apply' panicked at 'applied index went back': src/apply.rs:88\n   0: log_panics::Config::install_panic_hook::{{closure}}\n   1: std::panicking::rust_panic_with_hook"
threading.Timer(0.6, lambda: print(LOG, file=sys.stderr, flush=True)).start()
serve(sys.argv[1], sys.argv[2])
