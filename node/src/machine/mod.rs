//! The replicated state machine: keys with strings, lists and sets, and the sessions of clients.
//!
//! All replicas apply the same entries in the same order and must reach the same state. So the state depends on the entries
//! alone: not on a clock, on randomness or on the order of a hash table. Even the time comes from the log, where leaders
//! write it. A digest shows whether two replicas differ.
//!
//! In reading order: `command` and `operation` are the input; `value` are the types of values; `sessions` make retries safe;
//! `image` is the encoding of the whole state.

mod command;
mod image;
mod operation;
mod sessions;
mod value;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

pub use command::{Command, Condition};
pub use operation::{Commands, Operation, Proposal, Requests};

use crate::resp::Reply;
use sessions::{Sessions, no_session};
use value::Value;

const OK: Reply = Reply::Simple("OK");

/// The state machine.
#[derive(Debug, Default, Clone)]
pub struct Machine {
    keys: BTreeMap<Bytes, Slot>,
    digest: u64,
    sessions: Sessions,
    /// The latest time of any entry, in milliseconds.
    time_ms: u64,
}

/// A value with its digest, so that a change does not have to hash the whole value.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Slot {
    value: Value,
    digest: u64,
}

impl Machine {
    /// A hash of the whole state. Equal states have equal digests, whatever their history.
    pub fn digest(&self) -> u64 {
        self.digest.wrapping_add(self.sessions.digest()).wrapping_add(self.time_ms)
    }

    /// A hash of the keys and their values, without sessions and time.
    pub(crate) fn keys_digest(&self) -> u64 {
        self.digest
    }

    /// The latest time of any entry, in milliseconds.
    pub(crate) fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The number of open sessions.
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// Applies the entry at `index`. A session applies each serial number only once (dissertation, 6.3).
    ///
    /// # Panics
    /// When the entry is not an [`Operation`]. Requests are checked before they are proposed.
    pub fn apply_entry(&mut self, index: u64, entry: &Bytes) -> Reply {
        let (time_ms, operation) = Operation::decode(entry).expect("an entry holds an operation");
        self.advance(time_ms);
        self.sessions.expire(self.time_ms);
        match operation {
            Operation::Plain(commands) => self.apply_all(&commands),
            Operation::Open(timeout_ms) => {
                // The index of the entry is a unique session id.
                self.sessions.open(index, timeout_ms, self.time_ms);
                Reply::Integer(index.cast_signed())
            }
            Operation::Close(session) => match self.sessions.close(session) {
                true => OK,
                false => no_session(session),
            },
            Operation::Session(session, serial, commands) => {
                self.apply_in_session(session, serial, &commands)
            }
        }
    }

    /// The time in the log never goes back.
    pub(crate) fn advance(&mut self, time_ms: u64) {
        self.time_ms = self.time_ms.max(time_ms);
    }

    fn apply_in_session(&mut self, session: u64, serial: u64, commands: &Commands) -> Reply {
        if let Some(reply) = self.sessions.begin(session, serial, self.time_ms) {
            return reply;
        }
        let reply = self.apply_all(commands);
        self.sessions.end(session, serial, reply.clone());
        reply
    }

    pub(crate) fn apply_all(&mut self, commands: &Commands) -> Reply {
        match commands {
            Commands::One(command) => self.apply(command),
            Commands::Transaction(commands) => {
                Reply::Array(commands.iter().map(|command| self.apply(command)).collect())
            }
        }
    }

    /// Answers a command that reads.
    ///
    /// # Panics
    /// When the command writes.
    pub fn read(&self, command: &Command) -> Reply {
        self.try_read(command).unwrap_or_else(|error| error)
    }

    fn try_read(&self, command: &Command) -> Result<Reply, Reply> {
        Ok(match command {
            Command::Get(key) => {
                self.get(key, Value::as_string)?.map_or(Reply::Null, |value| Reply::Bulk(value.clone()))
            }
            Command::Exists(keys) => {
                Reply::Integer(keys.iter().filter(|key| self.keys.contains_key(*key)).count() as i64)
            }
            Command::LLen(key) => {
                Reply::Integer(self.get(key, Value::as_list)?.map_or(0, VecDeque::len) as i64)
            }
            Command::LRange(key, first, last) => {
                Reply::Array(range(self.get(key, Value::as_list)?, *first, *last))
            }
            Command::SMembers(key) => {
                let members = self.get(key, Value::as_set)?.into_iter().flatten();
                Reply::Array(members.cloned().map(Reply::Bulk).collect())
            }
            Command::SCard(key) => {
                Reply::Integer(self.get(key, Value::as_set)?.map_or(0, BTreeSet::len) as i64)
            }
            _ => panic!("{command:?} is not a read"),
        })
    }

    /// Applies a command.
    pub fn apply(&mut self, command: &Command) -> Reply {
        match command {
            Command::Set { key, value, condition } => {
                self.set(key, value, condition).unwrap_or_else(|error| error)
            }
            Command::Del(keys) => Reply::Integer(keys.iter().filter(|key| self.remove(key)).count() as i64),
            Command::DelEqual(key, value) => self.remove_equal(key, value).unwrap_or_else(|error| error),
            Command::IncrBy(key, amount) => self.increment(key, *amount).unwrap_or_else(|error| error),
            Command::Append(key, value) => self.append(key, value).unwrap_or_else(|error| error),
            Command::RPush(key, values) => self.push(key, values, false),
            Command::LPush(key, values) => self.push(key, values, true),
            Command::RPop(key) => self.pop(key, false),
            Command::LPop(key) => self.pop(key, true),
            Command::SAdd(key, members) => self.change_members(key, members, true),
            Command::SRem(key, members) => self.change_members(key, members, false),
            _ => self.read(command),
        }
    }

    fn set(&mut self, key: &Bytes, value: &Bytes, condition: &Condition) -> Result<Reply, Reply> {
        let holds = match condition {
            Condition::Always => true,
            Condition::Absent => !self.keys.contains_key(key),
            Condition::Present => self.keys.contains_key(key),
            Condition::Equal(old) => self.get(key, Value::as_string)? == Some(old),
        };
        if !holds {
            return Ok(Reply::Null);
        }
        self.insert(key, Value::String(owned(value)));
        Ok(OK)
    }

    fn remove_equal(&mut self, key: &Bytes, value: &Bytes) -> Result<Reply, Reply> {
        let is_equal = self.get(key, Value::as_string)? == Some(value);
        Ok(Reply::Integer(i64::from(is_equal && self.remove(key))))
    }

    fn increment(&mut self, key: &Bytes, amount: i64) -> Result<Reply, Reply> {
        let current = match self.get(key, Value::as_string)? {
            None => Some(0),
            Some(value) => std::str::from_utf8(value).ok().and_then(|text| text.parse::<i64>().ok()),
        };
        let sum =
            current.and_then(|current| current.checked_add(amount)).ok_or_else(command::not_a_number)?;
        self.insert(key, Value::String(sum.to_string().into()));
        Ok(Reply::Integer(sum))
    }

    fn append(&mut self, key: &Bytes, value: &Bytes) -> Result<Reply, Reply> {
        let current = self.get(key, Value::as_string)?.map_or(&[][..], |current| &current[..]);
        let whole = [current, value].concat();
        let length = whole.len();
        self.insert(key, Value::String(whole.into()));
        Ok(Reply::Integer(length as i64))
    }

    fn push(&mut self, key: &Bytes, values: &[Bytes], first: bool) -> Reply {
        self.change_list(key, |list, digest| {
            for value in values {
                if first {
                    *digest = value::with_first(*digest, value);
                    list.push_front(owned(value));
                } else {
                    *digest = digest.wrapping_add(value::at(list.len(), value));
                    list.push_back(owned(value));
                }
            }
            Reply::Integer(list.len() as i64)
        })
    }

    fn pop(&mut self, key: &Bytes, first: bool) -> Reply {
        self.change_list(key, |list, digest| {
            let Some(value) = (if first { list.pop_front() } else { list.pop_back() }) else {
                return Reply::Null;
            };
            *digest = match first {
                true => value::without_first(*digest, &value),
                false => digest.wrapping_sub(value::at(list.len(), &value)),
            };
            Reply::Bulk(value)
        })
    }

    /// Adds members to a set, or removes them. Returns how many that changed.
    fn change_members(&mut self, key: &Bytes, members: &[Bytes], adds: bool) -> Reply {
        self.change(key, Value::Set(BTreeSet::new()), |slot| {
            let Value::Set(set) = &mut slot.value else {
                return wrong_type();
            };
            let mut changed = 0;
            for member in members {
                if adds && set.insert(owned(member)) {
                    slot.digest = slot.digest.wrapping_add(value::in_set(member));
                    changed += 1;
                } else if !adds && set.remove(member) {
                    slot.digest = slot.digest.wrapping_sub(value::in_set(member));
                    changed += 1;
                }
            }
            Reply::Integer(changed)
        })
    }

    fn change_list(
        &mut self,
        key: &Bytes,
        change: impl FnOnce(&mut VecDeque<Bytes>, &mut u64) -> Reply,
    ) -> Reply {
        self.change(key, Value::List(VecDeque::new()), |slot| match &mut slot.value {
            Value::List(list) => change(list, &mut slot.digest),
            Value::String(_) | Value::Set(_) => wrong_type(),
        })
    }

    /// Changes a value in place. A key without a value gets `empty` first. A list or set that is empty afterwards is removed.
    fn change(&mut self, key: &Bytes, empty: Value, change: impl FnOnce(&mut Slot) -> Reply) -> Reply {
        if !self.keys.contains_key(key) {
            self.insert(key, empty);
        }
        let slot = self.keys.get_mut(key).expect("the key has a value");
        let before = value::key_digest(key, slot.digest);
        let reply = change(slot);
        let after = value::key_digest(key, slot.digest);
        let is_empty = slot.value.is_empty();
        self.digest = self.digest.wrapping_sub(before).wrapping_add(after);
        if is_empty {
            self.remove(key);
        }
        reply
    }

    fn insert(&mut self, key: &Bytes, value: Value) {
        let slot = Slot { digest: value.digest(), value };
        let added = value::key_digest(key, slot.digest);
        let removed = match self.keys.get_mut(key) {
            Some(before) => value::key_digest(key, std::mem::replace(before, slot).digest),
            None => {
                self.keys.insert(owned(key), slot);
                0
            }
        };
        self.digest = self.digest.wrapping_add(added).wrapping_sub(removed);
    }

    /// Returns whether the key had a value.
    fn remove(&mut self, key: &Bytes) -> bool {
        let removed = self.keys.remove(key);
        if let Some(slot) = &removed {
            self.digest = self.digest.wrapping_sub(value::key_digest(key, slot.digest));
        }
        removed.is_some()
    }

    /// The value of a key as one type; an error if it has another type.
    fn get<T>(&self, key: &Bytes, as_type: fn(&Value) -> Option<&T>) -> Result<Option<&T>, Reply> {
        let slot = self.keys.get(key);
        slot.map(|slot| as_type(&slot.value).ok_or_else(wrong_type)).transpose()
    }
}

/// A copy with its own memory. A slice would keep the whole message or file in memory.
fn owned(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

fn wrong_type() -> Reply {
    Reply::Error("WRONGTYPE Operation against a key holding the wrong kind of value".into())
}

/// The elements from `first` to `last`, inclusive. Negative positions count from the end.
fn range(list: Option<&VecDeque<Bytes>>, first: i64, last: i64) -> Vec<Reply> {
    let Some(list) = list else {
        return Vec::new();
    };
    let length = list.len() as i64;
    let start = if first < 0 { (length + first).max(0) } else { first };
    let end = if last < 0 { length + last } else { last.min(length - 1) };
    let elements = (start..end + 1).filter_map(|position| list.get(position as usize));
    elements.cloned().map(Reply::Bulk).collect()
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;
    use crate::resp;

    fn words(line: &str) -> Vec<Bytes> {
        line.split_whitespace().map(|word| word.to_owned().into()).collect()
    }

    fn shown(reply: &Reply) -> String {
        let mut buffer = BytesMut::new();
        resp::encode_reply(reply, &mut buffer);
        let text = String::from_utf8(buffer.to_vec()).expect("text");
        text.trim_end().replace("\r\n", " ")
    }

    /// Runs the commands of a script and compares the replies, in RESP.
    fn check(machine: &mut Machine, script: &str, expected: &str) {
        let mut replies = Vec::new();
        for line in script.split(';') {
            let reply = match Command::parse(&words(line)).expect("a command") {
                Ok(command) => machine.apply(&command),
                Err(reply) => reply,
            };
            replies.push(shown(&reply));
            let recomputed = machine.keys.iter().fold(0_u64, |sum, (key, slot)| {
                assert_eq!(slot.digest, slot.value.digest(), "{line}");
                sum.wrapping_add(value::key_digest(key, slot.digest))
            });
            assert_eq!(machine.digest, recomputed, "{line}");
            let image = Machine::from_image(machine.image().into()).expect("an image");
            assert_eq!((image.digest(), image.keys), (machine.digest(), machine.keys.clone()), "{line}");
        }
        assert_eq!(replies.join(";"), expected, "{script}");
    }

    #[test]
    fn strings() {
        let machine = &mut Machine::default();
        check(machine, "GET a;SET a 1;get a;EXISTS a a b", "$-1;+OK;$1 1;:2");
        check(machine, "SET a 2 NX;SET b 2 XX;SET a 3 XX;SET b 4 nx", "$-1;$-1;+OK;+OK");
        check(machine, "SET a 5 IFEQ 3;SET a 6 IFEQ 3;SET c 1 IFEQ 1;GET a", "+OK;$-1;$-1;$1 5");
        check(machine, "DELEX c IFEQ 1;SET c 1;DELEX c IFEQ 2;DELEX c ifeq 1;EXISTS c", ":0;+OK;:0;:1;:0");
        check(machine, "INCRBY a 10;INCRBY n -2;DEL a n none;GET a", ":15;:-2;:2;$-1");
        check(machine, "APPEND s ab;APPEND s c;GET s;INCR n;DECR n;DECRBY n 5", ":2;:3;$3 abc;:1;:0;:-5");
    }

    #[test]
    fn lists() {
        let machine = &mut Machine::default();
        check(machine, "RPUSH l a b;RPUSH l c;LRANGE l 0 -1", ":2;:3;*3 $1 a $1 b $1 c");
        check(
            machine,
            "LRANGE l 1 1;LRANGE l -2 9;LRANGE l 5 9;LRANGE no 0 -1",
            "*1 $1 b;*2 $1 b $1 c;*0;*0",
        );
        check(machine, "LPUSH l y x;LLEN l;RPOP l;LPOP l;LRANGE l 0 -1", ":5;:5;$1 c;$1 x;*3 $1 y $1 a $1 b");
        check(machine, "RPOP l;RPOP l;RPOP l;RPOP l;EXISTS l;LLEN l", "$1 b;$1 a;$1 y;$-1;:0;:0");
    }

    #[test]
    fn sets() {
        let machine = &mut Machine::default();
        check(machine, "SADD s b a b;SADD s a c;SMEMBERS s;SCARD s", ":2;:1;*3 $1 a $1 b $1 c;:3");
        check(machine, "SREM s a z;SREM s b c;EXISTS s;SREM s a;SMEMBERS s", ":1;:2;:0;:0;*0");
    }

    #[test]
    fn wrong_commands_change_nothing() {
        let machine = &mut Machine::default();
        check(machine, "RPUSH l a;SET s x;SADD m a", ":1;+OK;:1");
        let before = machine.digest();
        let wrong = "-WRONGTYPE Operation against a key holding the wrong kind of value";
        let script =
            "GET l;INCRBY l 1;RPUSH s x;SET l 1 IFEQ a;SADD l x;SREM s x;LPOP m;APPEND m x;SMEMBERS s";
        check(machine, script, &[wrong; 9].join(";"));
        let number = "-ERR value is not an integer or out of range";
        check(machine, "INCRBY s 1;INCRBY n x;DECRBY n -9223372036854775808", &[number; 3].join(";"));
        check(machine, "SET a", "-ERR wrong number of arguments for 'set' command");
        check(machine, "SET a b EX 5", "-ERR syntax error");
        assert_eq!(machine.digest(), before);
    }

    #[test]
    fn equal_states_have_equal_digests() {
        let (one, other) = (&mut Machine::default(), &mut Machine::default());
        check(one, "SET a 1;RPUSH l x y;SET gone 1;DEL gone;SADD s 1 2", "+OK;:2;+OK;:1;:2");
        check(other, "LPUSH l y;SADD s 2 3 1;SET a 2;LPUSH l x;SREM s 3;SET a 1", ":1;:3;+OK;:2;:1;+OK");
        assert_eq!(one.digest(), other.digest());
        check(other, "RPUSH l z", ":3");
        assert_ne!(one.digest(), other.digest());
        check(other, "RPOP l;LPOP l;LPUSH l x", "$1 z;$1 x;:2");
        assert_eq!(one.digest(), other.digest());
    }

    fn entry(machine: &mut Machine, index: u64, time_ms: u64, proposal: &Proposal) -> String {
        let reply = machine.apply_entry(index, &proposal.encode(time_ms));
        let image = Machine::from_image(machine.image().into()).expect("an image");
        assert_eq!((image.digest(), image.time_ms), (machine.digest(), machine.time_ms));
        shown(&reply)
    }

    fn incr() -> Requests {
        Requests::One(words("INCRBY n 1"))
    }

    #[test]
    fn a_session_applies_each_serial_number_once() {
        let machine = &mut Machine::default();
        assert_eq!(entry(machine, 1, 0, &Proposal::Open(1000)), ":1");
        let at = |serial| Proposal::Session(1, serial, incr());
        assert_eq!(entry(machine, 2, 0, &at(1)), ":1");
        assert_eq!(entry(machine, 3, 0, &at(1)), ":1", "the reply of the first time");
        assert_eq!(entry(machine, 4, 0, &at(2)), ":2");
        assert_eq!(entry(machine, 5, 0, &at(1)), "-STALE serial number 1 of session 1 is older than 2");
        let both = Requests::Transaction(vec![words("INCRBY n 1"), words("GET n")]);
        assert_eq!(entry(machine, 6, 0, &Proposal::Session(1, 3, both)), "*2 :3 $1 3");
        assert_eq!(entry(machine, 7, 0, &Proposal::Close(1)), "+OK");
        assert_eq!(entry(machine, 8, 0, &at(4)), "-NOSESSION session 1 does not exist or has expired");
        check(machine, "GET n", "$1 3");
    }

    #[test]
    fn a_session_expires_by_the_time_in_the_log() {
        let machine = &mut Machine::default();
        entry(machine, 1, 5000, &Proposal::Open(1000));
        let at = |serial| Proposal::Session(1, serial, incr());
        assert_eq!(entry(machine, 2, 6000, &at(1)), ":1");
        assert_eq!(entry(machine, 3, 100, &at(2)), ":2", "a slow clock of a leader does not turn time back");
        assert_eq!(entry(machine, 4, 7001, &at(3)), "-NOSESSION session 1 does not exist or has expired");
        assert_eq!(machine.sessions(), 0);
    }
}
