//! Searches for a sequentially consistent order (Lamport 1979) of all operations, for any model. The order respects that of each process.
//!
//! Unlike linearizability, sequential consistency cannot be checked key by key. A configuration of the depth-first search consists of the
//! progress of each process and the state of each key, and is visited once. If a read is possible, it is next, because it never prevents
//! another operation. If the model knows which states an operation needs and makes, the search does not leave a state that is still
//! needed and that no later operation makes again.

use std::hash::{BuildHasher, Hash};

use hashbrown::{DefaultHashBuilder, HashMap, HashSet};

use super::{Decision, explain};
use crate::history::{Datum, History, Outcome};
use crate::models::{Model, ModelTask};
use crate::question::{Limits, ShapeError};

/// Steps between two checks of the time limit.
const STEPS_PER_CHECK: u64 = 1 << 12;

struct Candidate {
    /// The position in the history.
    position: u32,
    key: u32,
    is_read: bool,
    is_optional: bool,
    needs: Option<u32>,
    makes: Option<u32>,
    /// How many operations of other processes must still come before it.
    predecessors: u32,
}

/// The models of all keys. The search depends only on the type of their states, so it is not compiled again for each model.
trait Objects<T> {
    fn initial(&self, key: u32) -> T;
    /// Adds the operation at this position, which follows the last one. Keys are numbered in order of appearance.
    fn add(&mut self, history: &History, position: u32, key: u32) -> Result<Candidate, String>;
    fn step(&self, state: &T, next: &Candidate) -> Option<T>;
    fn number(&self, key: u32, state: &T) -> Option<u32>;
}

struct Models<'m, M: Model> {
    new: &'m dyn Fn() -> M,
    by_key: Vec<M>,
    /// By the position in the history.
    calls: Vec<M::Call>,
}

impl<M: Model> Objects<M::State> for Models<'_, M> {
    fn initial(&self, key: u32) -> M::State {
        self.by_key[key as usize].initial()
    }

    fn add(&mut self, history: &History, position: u32, key: u32) -> Result<Candidate, String> {
        if key as usize == self.by_key.len() {
            self.by_key.push((self.new)());
        }
        let (model, operation) = (&mut self.by_key[key as usize], &history.operations[position as usize]);
        let call = model.call(history, operation)?;
        let (is_read, needs, makes) = (model.is_read(&call), model.needs(&call), model.makes(&call));
        let is_optional = operation.outcome == Outcome::Info;
        self.calls.push(call);
        Ok(Candidate { position, key, is_read, is_optional, needs, makes, predecessors: 0 })
    }

    fn step(&self, state: &M::State, next: &Candidate) -> Option<M::State> {
        self.by_key[next.key as usize].step(state, &self.calls[next.position as usize])
    }

    fn number(&self, key: u32, state: &M::State) -> Option<u32> {
        self.by_key[key as usize].number(state)
    }
}

struct Search<'h, T> {
    history: &'h History,
    objects: &'h mut dyn Objects<T>,
    sessions: Vec<Vec<Candidate>>,
    /// For each operation, those of other processes that must come after it: session and number.
    successors: HashMap<u32, Vec<(u32, u32)>>,
    /// How many operations of each session are in the order.
    progress: Vec<u32>,
    states: Vec<T>,
    /// For each state of each key: how many remaining operations need it, and how many make it.
    counts: Vec<HashMap<u32, (u32, u32)>>,
    /// The current order: the session of each operation, and the previous state of its key if the operation changed it.
    trail: Vec<(u32, Option<T>)>,
    /// Remaining operations that certainly took effect.
    left: usize,
    seen: HashSet<u128>,
    /// The hash of the configuration.
    hash: u128,
    /// States that an operation with unknown outcome needs.
    needed_by_unknown: HashSet<(u32, u32)>,
    hasher: DefaultHashBuilder,
}

pub(super) struct OrderSearch<'a> {
    pub(super) history: &'a History,
    /// In each pair, the first operation must come before the second.
    pub(super) constraints: &'a [(u32, u32)],
    pub(super) limits: &'a Limits<'a>,
}

impl ModelTask for OrderSearch<'_> {
    type Output = Result<Decision, ShapeError>;

    fn run<M: Model>(self, model: &(dyn Fn() -> M + Sync)) -> Self::Output {
        self.search(&mut Models { new: model, by_key: Vec::new(), calls: Vec::new() })
    }
}

impl OrderSearch<'_> {
    fn search<T: Hash>(self, objects: &mut dyn Objects<T>) -> Result<Decision, ShapeError> {
        let mut search = Search::of(self.history, objects)?;
        search.add_constraints(self.constraints);
        Ok(search.run(self.limits))
    }
}

impl<'h, T: Hash> Search<'h, T> {
    fn of(history: &'h History, objects: &'h mut dyn Objects<T>) -> Result<Search<'h, T>, ShapeError> {
        let mut search = Search {
            history,
            objects,
            sessions: Vec::new(),
            successors: HashMap::new(),
            progress: Vec::new(),
            states: Vec::new(),
            counts: Vec::new(),
            trail: Vec::new(),
            left: 0,
            seen: HashSet::new(),
            hash: 0,
            needed_by_unknown: HashSet::new(),
            hasher: DefaultHashBuilder::default(),
        };
        let mut keys: HashMap<Datum, u32> = HashMap::new();
        let mut session_of: HashMap<u64, usize> = HashMap::new();
        for (operation, position) in history.operations.iter().zip(0..) {
            let key = *keys.entry(operation.key).or_insert_with(|| {
                search.counts.push(HashMap::new());
                search.counts.len() as u32 - 1
            });
            let shaped = search.objects.add(history, position, key);
            let candidate = shaped.map_err(|message| ShapeError { line: operation.line(), message })?;
            let Candidate { is_read, is_optional, mut needs, makes, .. } = candidate;
            if operation.outcome == Outcome::Fail || is_optional && is_read {
                continue;
            }
            if is_optional {
                search.needed_by_unknown.extend(needs.take().map(|state| (key, state)));
            }
            let counts = &mut search.counts[key as usize];
            needs.into_iter().for_each(|state| counts.entry(state).or_default().0 += 1);
            makes.into_iter().for_each(|state| counts.entry(state).or_default().1 += 1);
            let session = *session_of.entry(operation.process).or_insert_with(|| {
                search.sessions.push(Vec::new());
                search.sessions.len() - 1
            });
            search.left += usize::from(!is_optional);
            search.sessions[session].push(Candidate { needs, ..candidate });
        }
        search.progress = vec![0; search.sessions.len()];
        search.states = (0..keys.len() as u32).map(|key| search.objects.initial(key)).collect();
        Ok(search)
    }

    fn add_constraints(&mut self, constraints: &[(u32, u32)]) {
        let mut at_of: HashMap<u32, (u32, u32)> = HashMap::new();
        for (session, number) in self.sessions.iter().zip(0..) {
            let numbered = session.iter().zip(0..);
            at_of.extend(numbered.map(|(candidate, at)| (candidate.position, (number, at))));
        }
        for (from, to) in constraints {
            let (session, at) = at_of[to];
            self.sessions[session as usize][at as usize].predecessors += 1;
            self.successors.entry(*from).or_default().push((session, at));
        }
    }

    /// Depth-first search. Each frame has the choices at a configuration, and the length of the order there.
    fn run(&mut self, limits: &Limits<'_>) -> Decision {
        let mut steps = 0;
        // The next operation of each process where the search came farthest.
        let (mut farthest, mut stuck) = (usize::MAX, Vec::new());
        self.take_reads();
        let mut frames: Vec<(Vec<u32>, usize)> = vec![(self.choices(), self.trail.len())];
        while self.left > 0 {
            let Some((choices, length)) = frames.last_mut() else {
                return Decision::Invalid(Box::new(explain::no_order(self.history, &stuck)));
            };
            let length = *length;
            let choice = choices.pop();
            self.undo_to(length);
            let Some(session) = choice else {
                if self.left < farthest {
                    (farthest, stuck) = (self.left, self.next_positions());
                }
                frames.pop();
                continue;
            };
            steps += 1;
            if let Some(reason) = self.exceeded(steps, limits) {
                return Decision::Unknown(reason);
            }
            self.append(session);
            self.take_reads();
            if self.left == 0 {
                break;
            }
            if self.seen.insert(self.hash) {
                frames.push((self.choices(), self.trail.len()));
            }
        }
        Decision::Valid
    }

    fn next(&self, session: u32) -> Option<&Candidate> {
        self.sessions[session as usize].get(self.progress[session as usize] as usize)
    }

    fn take_reads(&mut self) {
        let mut waiting: Vec<u32> = (0..self.sessions.len() as u32).collect();
        while let Some(session) = waiting.pop() {
            let is_possible = |next: &Candidate| {
                next.is_read
                    && next.predecessors == 0
                    && self.objects.step(&self.states[next.key as usize], next).is_some()
            };
            if self.next(session).is_some_and(is_possible) {
                waiting.push(session);
                let freed = self.append(session);
                waiting.extend(freed);
            }
        }
    }

    /// Sessions whose next operation is possible. The one that completed first in the history is the last, because `run` tries it first.
    fn choices(&self) -> Vec<u32> {
        let all = 0..self.sessions.len() as u32;
        let possible = all.filter(|&session| self.is_possible_next(session));
        // A sort with a closure would be compiled again for each type of state.
        let mut choices = Vec::from_iter(possible.map(|session| (u32::MAX - self.urgency(session), session)));
        choices.sort_unstable();
        choices.into_iter().map(|(_, session)| session).collect()
    }

    fn urgency(&self, session: u32) -> u32 {
        let next = self.next(session).expect("the session has a next operation");
        let operation = &self.history.operations[next.position as usize];
        operation.completed_at().filter(|_| !next.is_optional).unwrap_or(u32::MAX)
    }

    fn is_possible_next(&self, session: u32) -> bool {
        let Some(next) = self.next(session).filter(|next| !next.is_read && next.predecessors == 0) else {
            return false;
        };
        let state = &self.states[next.key as usize];
        let Some(after) = self.objects.step(state, next) else {
            return false;
        };
        // An operation with unknown outcome is useful only if another one needs the state that it makes.
        let counts = |state: Option<u32>| state.and_then(|state| self.counts[next.key as usize].get(&state));
        if next.is_optional
            && let Some(made) = next.makes
            && counts(next.makes).is_none_or(|counts| counts.0 == 0)
            && !self.needed_by_unknown.contains(&(next.key, made))
        {
            return false;
        }
        let (before, after) = (self.objects.number(next.key, state), self.objects.number(next.key, &after));
        let own = u32::from(next.needs.is_some() && next.needs == before);
        let is_lost = |&(needed, makers): &(u32, u32)| needed > own && makers == 0;
        before == after || !counts(before).is_some_and(is_lost)
    }

    /// Appends the next operation of a session to the order. Returns the sessions that may have waited for it.
    fn append(&mut self, session: u32) -> Vec<u32> {
        self.mix_session(session);
        let next = &self.sessions[session as usize][self.progress[session as usize] as usize];
        let (key, position, is_read) = (next.key, next.position, next.is_read);
        let state = &self.states[key as usize];
        let after = self.objects.step(state, next).expect("the operation is possible");
        self.left -= usize::from(!next.is_optional);
        count(&mut self.counts[key as usize], (next.needs, next.makes), |count| *count -= 1);
        let before = (!is_read).then(|| self.change(key, after));
        self.progress[session as usize] += 1;
        self.mix_session(session);
        self.trail.push((session, before));
        let mut freed = Vec::new();
        for &(session, at) in self.successors.get(&position).into_iter().flatten() {
            self.sessions[session as usize][at as usize].predecessors -= 1;
            freed.push(session);
        }
        freed
    }

    fn undo_to(&mut self, length: usize) {
        while self.trail.len() > length {
            let (session, before) = self.trail.pop().expect("the order is longer");
            self.mix_session(session);
            self.progress[session as usize] -= 1;
            self.mix_session(session);
            let undone = &self.sessions[session as usize][self.progress[session as usize] as usize];
            let (key, position) = (undone.key, undone.position);
            self.left += usize::from(!undone.is_optional);
            count(&mut self.counts[key as usize], (undone.needs, undone.makes), |count| *count += 1);
            before.map(|before| self.change(key, before));
            for &(session, at) in self.successors.get(&position).into_iter().flatten() {
                self.sessions[session as usize][at as usize].predecessors += 1;
            }
        }
    }

    /// Changes the state of a key. Returns the previous one.
    fn change(&mut self, key: u32, state: T) -> T {
        self.hash ^= self.mixed(&(key, &self.states[key as usize]));
        let before = std::mem::replace(&mut self.states[key as usize], state);
        self.hash ^= self.mixed(&(key, &self.states[key as usize]));
        before
    }

    /// Adds the progress of a session to the hash of the configuration, or removes it.
    fn mix_session(&mut self, session: u32) {
        self.hash ^= self.mixed(&(u32::MAX, session, self.progress[session as usize]));
    }

    /// Two different configurations have the same hash with a probability of 2^-128.
    fn mixed(&self, part: &impl Hash) -> u128 {
        let half = |salt: u64| u128::from(self.hasher.hash_one((salt, part)));
        half(0) << 64 | half(1)
    }

    /// The position of the next operation of each process.
    fn next_positions(&self) -> Vec<u32> {
        let all = 0..self.sessions.len() as u32;
        all.filter_map(|session| self.next(session)).map(|next| next.position).collect()
    }

    fn exceeded(&self, steps: u64, limits: &Limits<'_>) -> Option<String> {
        let progress = || format!("before the last {} operations were ordered", self.left);
        if self.seen.capacity() * 17 * 8 / 7 > limits.memory_bytes.unwrap_or(usize::MAX) {
            return Some(format!(
                "the memory limit was reached {} (hint: a higher `--memory-limit`)",
                progress()
            ));
        }
        let is_late = steps.is_multiple_of(STEPS_PER_CHECK) && (limits.out_of_time)();
        is_late.then(|| format!("the time limit was reached {} (hint: a higher `--time-limit`)", progress()))
    }
}

fn count(
    counts: &mut HashMap<u32, (u32, u32)>,
    (needs, makes): (Option<u32>, Option<u32>),
    change: impl Fn(&mut u32),
) {
    if let Some(of) = needs.and_then(|state| counts.get_mut(&state)) {
        change(&mut of.0);
    }
    if let Some(of) = makes.and_then(|state| counts.get_mut(&state)) {
        change(&mut of.1);
    }
}
