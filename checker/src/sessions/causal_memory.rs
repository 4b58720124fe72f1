//! Causal memory (Ahamad et al. 1995): each process has an order of all writes that precede its operations. The order respects session
//! order and reads, and each read of the process returns the last write to its key.
//!
//! Two processes may see concurrent writes in different orders, but each process sees them in one order. To find the order of a process, a
//! depth-first search visits the predecessors of each of its operations. The order in which the search leaves transactions satisfies
//! everything except some reads of the process. Each wrong read implies a constraint (as in Bouajjani et al. 2017, Section 3.4), and the
//! search starts again. It ends with an order for the process, or with a cycle.

use hashbrown::HashMap;

use super::constraints::{Constraint, Contradiction, topological_order};
use super::isolation::constraint;
use super::session_history::{Access, SessionHistory};

/// Whether each session has such an order. `None` if time ran out. Session order and reads must have no cycle.
pub(super) fn check(
    sessions: &SessionHistory<'_>,
    out_of_time: &dyn Fn() -> bool,
) -> Option<Result<(), Contradiction>> {
    let mut search = Search {
        sessions,
        left: vec![0; sessions.len()],
        count: 0,
        path: Vec::new(),
        writers: vec![Vec::new(); sessions.keys],
        touched: Vec::new(),
        before: HashMap::new(),
        constraints: Vec::new(),
    };
    for session in 0..sessions.session_count() {
        let reads = |at: u32| sessions.reads(at).next().is_some();
        if !sessions.session(session).any(reads) {
            continue;
        }
        search.constraints.clear();
        search.before.clear();
        loop {
            if out_of_time() {
                return None;
            }
            match search.find_order(session) {
                Ok(true) => break,
                Ok(false) => {}
                Err(violation) => return Some(Err(violation)),
            }
        }
    }
    Some(Ok(()))
}

/// Marks transactions on the current path of the search.
const ON_PATH: u32 = u32::MAX;

struct Search<'s, 'h> {
    sessions: &'s SessionHistory<'h>,
    /// The value of `count` when each transaction was left. Smaller values than at the start are from earlier searches.
    left: Vec<u32>,
    count: u32,
    /// The transactions on the current path, each with the number of its next predecessor.
    path: Vec<(u32, u32)>,
    /// For each key, the writer from which the session last read, and all writers found since.
    writers: Vec<Vec<u32>>,
    /// Keys with an entry in `writers`.
    touched: Vec<u32>,
    /// The constraints, by their later transaction.
    before: HashMap<u32, Vec<u32>>,
    constraints: Vec<Constraint>,
}

impl Search<'_, '_> {
    /// Searches from each operation of the session. Returns whether all its reads match. Otherwise there are new constraints.
    fn find_order(&mut self, session: usize) -> Result<bool, Contradiction> {
        if self.count > ON_PATH / 2 {
            self.left.fill(0);
            self.count = 0;
        }
        for key in self.touched.drain(..) {
            self.writers[key as usize].clear();
        }
        let (start, old) = (self.count, self.constraints.len());
        for at in self.sessions.session(session) {
            self.visit_predecessors(at, start)?;
            for read in self.sessions.reads(at) {
                self.check_read(at, read)?;
            }
            self.leave(at);
        }
        for constraint in &self.constraints[old..] {
            self.before.entry(constraint.to).or_default().push(constraint.from);
        }
        Ok(self.constraints.len() == old)
    }

    /// Visits and leaves all predecessors of `first` that this search has not left yet.
    fn visit_predecessors(&mut self, first: u32, start: u32) -> Result<(), Contradiction> {
        self.path.push((first, 0));
        while let Some(&(at, number)) = self.path.last() {
            let Some(next) = self.predecessor(at, number) else {
                self.path.pop();
                if at != first {
                    self.leave(at);
                }
                continue;
            };
            self.path.last_mut().expect("the path is not empty").1 += 1;
            match next {
                Some(next) if self.left[next as usize] == ON_PATH || next == first => {
                    let order = topological_order(self.sessions, &self.constraints);
                    return Err(order.expect_err("the search found a cycle"));
                }
                Some(next) if self.left[next as usize] <= start => {
                    self.left[next as usize] = ON_PATH;
                    self.path.push((next, 0));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The predecessor with this number. `None` after the last number, `Some(None)` if this number has no predecessor.
    fn predecessor(&self, at: u32, number: u32) -> Option<Option<u32>> {
        let accesses = self.sessions.accesses(at);
        match number.checked_sub(1) {
            None => Some(self.sessions.before(at)),
            Some(number) => match accesses.get(number as usize) {
                Some(access) if access.is_read => Some(self.sessions.writer(*access)),
                Some(_) => Some(None),
                None => {
                    let constrained = self.before.get(&at)?;
                    constrained.get(number as usize - accesses.len()).map(|&before| Some(before))
                }
            },
        }
    }

    fn leave(&mut self, at: u32) {
        self.count += 1;
        self.left[at as usize] = self.count;
        for write in self.sessions.writes(at) {
            self.writers[write.key as usize].push(at);
            self.touched.push(write.key);
        }
    }

    /// All writers of the key that were found must come before the writer of this read.
    fn check_read(&mut self, at: u32, read: Access) -> Result<(), Contradiction> {
        let mut writers = std::mem::take(&mut self.writers[read.key as usize]);
        for &visible in &writers {
            if let Some(constraint) = constraint(self.sessions, visible, at, read)?
                && self.left[visible as usize] > self.left[constraint.to as usize]
            {
                self.constraints.push(constraint);
            }
        }
        writers.clear();
        writers.extend(self.sessions.writer(read));
        self.writers[read.key as usize] = writers;
        self.touched.push(read.key);
        Ok(())
    }
}
