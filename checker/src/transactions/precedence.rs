//! A topological order of events that stays valid while edges are added and removed.
//!
//! If a new edge points backwards, its source moves directly before its target, together with the ancestors that stand between the two
//! (Marchetti-Spaccamela, Nanni & Rohnert 1996). So the cost of an edge depends on its length, and not on the length of the history. To
//! remove an edge changes nothing in the order.

use std::collections::VecDeque;

use crate::lists::Lists;
use crate::sorting::SharedSort;

const NONE: u32 = u32::MAX;

/// Events with fixed edges, and a stack of chosen edges. A chosen edge has the number of its place in that stack.
pub(super) struct Precedence {
    /// The predecessors of each event by fixed edges.
    fixed: Lists<u32>,
    chosen: Vec<Chosen>,
    /// The latest chosen edge into each event.
    last_chosen: Vec<u32>,
    order: Vec<u32>,
    /// The position of each event in `order`.
    places: Vec<u32>,
    /// For each event, the last round that reached it, and the step by which it did.
    reached: Vec<(u64, Step)>,
    round: u64,
    /// How much work was done so far.
    pub(super) steps: usize,
}

#[derive(Clone, Copy)]
struct Chosen {
    from: u32,
    to: u32,
    /// The previous chosen edge into the same event.
    previous: u32,
}

/// An edge that was followed backwards: its target, and its number if it is a chosen one.
#[derive(Clone, Copy)]
struct Step {
    to: u32,
    chosen: u32,
}

impl Precedence {
    /// Orders the events by their numbers, but each one after its predecessors. `None` if the edges have a cycle.
    pub(super) fn of(events: usize, edges: &[(u32, u32)]) -> Option<Precedence> {
        let fixed = Lists::group(events, edges.iter().map(|&(from, to)| (to, from)));
        let (mut order, mut places) = (Vec::with_capacity(events), vec![NONE; events]);
        let (mut is_begun, mut path) = (vec![false; events], Vec::new());
        for root in 0..events as u32 {
            if !std::mem::replace(&mut is_begun[root as usize], true) {
                path.push((root, fixed.get(root).iter()));
            }
            while let Some((event, before)) = path.last_mut() {
                match before.find(|&&earlier| places[earlier as usize] == NONE) {
                    Some(&earlier) if is_begun[earlier as usize] => return None,
                    Some(&earlier) => {
                        is_begun[earlier as usize] = true;
                        path.push((earlier, fixed.get(earlier).iter()));
                    }
                    None => {
                        places[*event as usize] = order.len() as u32;
                        order.push(*event);
                        path.pop();
                    }
                }
            }
        }
        let (last_chosen, reached) = (vec![NONE; events], vec![(0, Step { to: NONE, chosen: NONE }); events]);
        Some(Precedence {
            fixed,
            chosen: Vec::new(),
            last_chosen,
            order,
            places,
            reached,
            round: 0,
            steps: 0,
        })
    }

    pub(super) fn order(&self) -> &[u32] {
        &self.order
    }

    pub(super) fn place(&self, event: u32) -> u32 {
        self.places[event as usize]
    }

    /// Adds an edge, and returns the first position of the order that has changed, if any.
    ///
    /// # Errors
    /// The edge would close a cycle with these chosen edges.
    pub(super) fn push(&mut self, from: u32, to: u32) -> Result<Option<u32>, Vec<u32>> {
        let (first, last) = (self.place(to), self.place(from));
        if first < last {
            self.reach_ancestors(from, to)?;
            let between = &mut self.order[first as usize..=last as usize];
            between.order_by_number(|&event| self.reached[event as usize].0 != self.round);
            between.iter().zip(first..).for_each(|(&event, place)| self.places[event as usize] = place);
            self.steps += between.len();
        }
        let previous = std::mem::replace(&mut self.last_chosen[to as usize], self.chosen.len() as u32);
        self.chosen.push(Chosen { from, to, previous });
        Ok((first < last).then_some(first))
    }

    /// Keeps only this many chosen edges.
    pub(super) fn truncate(&mut self, length: usize) {
        for Chosen { to, previous, .. } in self.chosen.drain(length..).rev() {
            self.last_chosen[to as usize] = previous;
        }
    }

    /// Whether the order respects all fixed edges.
    pub(super) fn is_sorted(&self) -> bool {
        let follows =
            |event: u32| self.fixed.get(event).iter().all(|&from| self.place(from) < self.place(event));
        self.order.iter().zip(0..).all(|(&event, place)| self.place(event) == place && follows(event))
    }

    /// Marks `event` and its ancestors that stand after `bound`. If `bound` is an ancestor too, the error has the chosen edges of a path
    /// with the fewest of them.
    fn reach_ancestors(&mut self, event: u32, bound: u32) -> Result<(), Vec<u32>> {
        self.round += 1;
        let first = self.place(bound);
        let mut waiting = VecDeque::from([(event, Step { to: NONE, chosen: NONE })]);
        while let Some((at, step)) = waiting.pop_front() {
            self.steps += 1;
            if self.place(at) < first || self.reached[at as usize].0 == self.round {
                continue;
            }
            self.reached[at as usize] = (self.round, step);
            if at == bound {
                let next = |step: &Step| Some(self.reached.get(step.to as usize)?.1);
                let path = std::iter::successors(Some(step), next);
                return Err(path.map(|step| step.chosen).filter(|&chosen| chosen != NONE).collect());
            }
            for &from in self.fixed.get(at) {
                waiting.push_front((from, Step { to: at, chosen: NONE }));
            }
            let mut chosen = self.last_chosen[at as usize];
            while let Some(edge) = self.chosen.get(chosen as usize) {
                waiting.push_back((edge.from, Step { to: at, chosen }));
                chosen = edge.previous;
            }
        }
        Ok(())
    }
}
