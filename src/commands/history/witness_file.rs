//! Witness files: an order of the operations that explains a valid history, so that another program can verify the verdict.
//!
//! The first line is an object with `model` and `initial`. Each other line has a `key` and its `order`: the `index`es of the
//! invocations, in the order in which the operations took effect. Operations that are not in the order did not take effect.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;

use rafture_checker::history::History;
use rafture_checker::models::ModelKind;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::Error;
use crate::model_program::is_program;
use crate::output_file::OutputKind;

pub(crate) const OUTPUT: OutputKind = OutputKind {
    flag: "--witness",
    starts: &[r#"{"model":"#],
    is_own: |text| {
        let mut lines = text.lines();
        lines.next().is_some_and(|line| serde_json::from_str::<Head>(line).is_ok())
            && lines.all(|line| serde_json::from_str::<Order>(line).is_ok())
    },
};

#[derive(Serialize, Deserialize)]
struct Head {
    model: String,
    initial: Value,
}

#[derive(Serialize, Deserialize)]
struct Order {
    key: Value,
    order: Vec<u32>,
}

pub(crate) struct Witness {
    /// The model that explains the history.
    pub model: ModelKind,
    /// The first value of every register.
    pub initial: Value,
    /// An order for each key: positions of operations in the history.
    pub orders: Vec<Vec<u32>>,
}

/// Writes a witness of `history`. `orders` has positions of operations for each key.
pub(crate) fn write(
    path: &Path,
    history: &History,
    model: &str,
    initial: &Value,
    orders: &[Vec<u32>],
) -> Result<(), Error> {
    let write = || -> io::Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        let head = Head { model: model.to_owned(), initial: initial.clone() };
        writeln!(file, "{}", serde_json::to_string(&head)?)?;
        for order in orders.iter().filter(|order| !order.is_empty()) {
            let operation = |&place: &u32| &history.operations[place as usize];
            let key = history.key(operation(&order[0])).unwrap_or_default();
            let order = order.iter().map(|place| operation(place).invoked_at).collect();
            writeln!(file, "{}", serde_json::to_string(&Order { key, order })?)?;
        }
        file.flush()
    };
    write().map_err(|source| Error::UnwritableFile(path.to_owned(), source))
}

/// Reads a witness of `history` with a built-in model. A program that a file names is never started.
pub(crate) fn read(path: &Path, history: &History) -> Result<Witness, Error> {
    let (head, orders) = read_parts(path, history)?;
    let model = head.model.parse().map_err(|error: String| {
        let error = if is_program(&head.model) {
            "the model of this witness is a program (hint: --model PROGRAM)".to_owned()
        } else {
            error
        };
        Error::InvalidFile(path.to_owned(), format!("1:1: {error}").into())
    })?;
    Ok(Witness { model, initial: head.initial, orders })
}

/// Reads the orders of a witness of `history`, whatever its model is.
pub(super) fn read_orders(path: &Path, history: &History) -> Result<Vec<Vec<u32>>, Error> {
    Ok(read_parts(path, history)?.1)
}

fn read_parts(path: &Path, history: &History) -> Result<(Head, Vec<Vec<u32>>), Error> {
    let unreadable = |source| {
        let hint = " (hint: `rafture check --witness` writes this file)";
        Error::UnreadableFile(path.to_owned(), source, hint)
    };
    let invalid = |line: usize, error: &dyn std::fmt::Display| {
        Error::InvalidFile(path.to_owned(), format!("{line}:1: {error}").into())
    };
    let places: HashMap<u32, u32> =
        history.operations.iter().zip(0..).map(|(operation, place)| (operation.invoked_at, place)).collect();
    let mut lines = BufReader::new(File::open(path).map_err(unreadable)?).lines();
    let head = lines.next().unwrap_or(Ok(String::new())).map_err(unreadable)?;
    let head: Head = serde_json::from_str(&head).map_err(|error| invalid(1, &error))?;
    let mut orders = Vec::new();
    for (line, number) in lines.zip(2..) {
        let order: Order =
            serde_json::from_str(&line.map_err(unreadable)?).map_err(|error| invalid(number, &error))?;
        let place = |event: &u32| {
            let place = places.get(event).copied();
            place
                .ok_or_else(|| invalid(number, &format!("event {event} of the history is not an invocation")))
        };
        orders.push(order.order.iter().map(place).collect::<Result<_, _>>()?);
    }
    Ok((head, orders))
}
