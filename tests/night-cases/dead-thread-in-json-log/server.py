"""A thread dies in a Java program that logs in JSON."""

import sys
import threading

from store import serve

LOG = '{"@timestamp":"2027-01-04T08:00:00.123Z","level":"ERROR","message":"Uncaught exception in thread apply-1","stack_trace":"java.lang.IllegalStateException: applied index went back\\n\\tat org.example.kv.Applier.run(Applier.java:88)\\n\\tat java.base/java.lang.Thread.run(Thread.java:840)\\n"}'
threading.Timer(0.6, lambda: print(LOG, file=sys.stderr, flush=True)).start()
serve(sys.argv[1], sys.argv[2])
