-- One row for each run folder.
CREATE TABLE runs (
  path TEXT PRIMARY KEY,            -- name/run, the folder below the store
  name TEXT NOT NULL,
  run TEXT NOT NULL,
  state TEXT NOT NULL CHECK (state IN ('finished', 'unfinished', 'unreadable')),
  complaint TEXT,                   -- why results.json is unreadable
  system TEXT,
  workload TEXT,
  nodes INTEGER,
  network TEXT,
  seed TEXT,                        -- text, because SQLite has no unsigned 64-bit integers
  verdict TEXT,                     -- valid, vacuous, unknown, harness, invalid
  reason TEXT,                      -- one sentence that explains the verdict
  anomaly TEXT,                     -- the name of the violation: stale read, …
  oracle TEXT,                      -- the checkers with the same verdict, comma-separated; null if valid
  recipe TEXT,                      -- the command without seed, store and name, in which comparable runs differ
  faults TEXT,                      -- kinds of faults, sorted, comma-separated; '' for none
  started_at TEXT,                  -- UTC, RFC 3339
  started_s INTEGER,                -- the same, seconds since 1970
  seconds REAL,                     -- duration of the whole run
  throughput REAL,                  -- successful operations per second
  operations_ok INTEGER,
  recovery_p50_ms REAL,             -- outages of all faults; null if there were none
  recovery_p99_ms REAL,
  recovery_max_ms REAL,
  latency_p99_ms REAL,              -- of the slowest kind of operation
  commit_id TEXT,                   -- label `commit`: the commit of the system under test
  campaign TEXT,                    -- label `campaign`
  overloaded INTEGER NOT NULL DEFAULT 0,  -- 1 if crash images or an overloaded machine have disturbed the times
  results_mtime_ns INTEGER,         -- results.json at the time of this row
  results_size INTEGER,
  recovery_time_count INTEGER,      -- number of recovery times; null if the run has only outages
  recovery_time_p50_ms REAL,        -- null for fewer than three
  recovery_time_max_ms REAL,
  recovery_time_at_least_from_ms REAL  -- figures from this one on are lower bounds; null if the cluster always recovered
) STRICT, WITHOUT ROWID;

CREATE INDEX runs_by_start ON runs (started_s DESC, path DESC);
CREATE INDEX runs_by_commit ON runs (commit_id, started_s);
CREATE INDEX runs_by_name ON runs (name, run);
-- Has all columns of the filters, so that counting does not read the much wider rows.
CREATE INDEX runs_by_kind ON runs (system, workload, faults, state, verdict, commit_id, campaign, name, started_at, started_s);

-- One row for each kind of fault of a run.
CREATE TABLE faults (
  path TEXT NOT NULL REFERENCES runs ON DELETE CASCADE,
  kind TEXT NOT NULL,
  planned INTEGER NOT NULL,
  applied INTEGER NOT NULL,
  proven INTEGER NOT NULL,
  outage_count INTEGER NOT NULL,    -- number of measured outages
  outage_p50_ms REAL,
  outage_p99_ms REAL,
  outage_max_ms REAL,
  PRIMARY KEY (path, kind)
) STRICT, WITHOUT ROWID;

CREATE INDEX faults_by_kind ON faults (kind, path);

-- One row for each recovery time of a run.
CREATE TABLE recovery_times (
  path TEXT NOT NULL REFERENCES runs ON DELETE CASCADE,
  fault_id INTEGER NOT NULL,
  cause TEXT NOT NULL,              -- a kind of fault, or a combination: kill + pause
  recovery_ms REAL NOT NULL,
  forced_ms REAL NOT NULL,
  at_least INTEGER NOT NULL,        -- 1 if the cluster did not recover
  PRIMARY KEY (path, fault_id)
) STRICT, WITHOUT ROWID;

-- One row for each kind of operation of a run, if it had a success.
CREATE TABLE latency (
  path TEXT NOT NULL REFERENCES runs ON DELETE CASCADE,
  f TEXT NOT NULL,                  -- read, write, cas, …
  p50_ms REAL NOT NULL,
  p99_ms REAL NOT NULL,
  p999_ms REAL NOT NULL,
  max_ms REAL NOT NULL,
  PRIMARY KEY (path, f)
) STRICT, WITHOUT ROWID;

-- The labels of a run, including commit and campaign.
CREATE TABLE labels (
  path TEXT NOT NULL REFERENCES runs ON DELETE CASCADE,
  name TEXT NOT NULL,
  value TEXT NOT NULL,
  PRIMARY KEY (path, name)
) STRICT, WITHOUT ROWID;
