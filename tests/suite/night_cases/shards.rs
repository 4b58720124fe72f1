//! A night owes all its shards, and a comparison needs two builds that both do their work.
