//! What a run owes must have evidence.
