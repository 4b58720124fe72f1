//! Histories: events as clients record them, the operations that they form, and readers for several file formats.

mod answers;
mod doubts;
mod event;
mod formats;
mod operation;
mod order;
mod recorded_event;
mod values;

pub use doubts::OtherReading;
pub use event::{Event, EventKind, MISMATCH, Process, ProcessName};
pub use formats::{FieldMap, Format, JepsenStore, ParsedHistory, Reader, parse_jsonl};
pub use operation::{History, Name, Operation, Outcome};
pub use order::ClockSteps;
pub use recorded_event::RecordedEvent;
pub use values::{Datum, Values};
