//! A store of one node that speaks RESP. tests/suite/coverage.rs explains its marked lines.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;

static REQUESTS: Mutex<u32> = Mutex::new(0);

/// Adds one byte to a file that no fault reaches, and returns its length.
fn mark(letter: &str) -> u64 {
    let path = std::env::args().nth(2).expect("a file");
    let mut file = File::options().append(true).create(true).open(path).expect("a file");
    file.write_all(letter.as_bytes()).and_then(|()| file.metadata()).expect("room").len()
}

fn once(life: u64) {
    if life == 0 {
        mark("a"); // once
    } else if life == 1 {
        mark("b"); // once
    } else if life == 2 {
        mark("c"); // once
    } else if life == 1000 {
        mark("z"); // never
    }
}

fn answer(words: &[String], life: u64) -> io::Result<String> {
    let mut requests = REQUESTS.lock().expect("no panic");
    *requests += 1;
    if *requests == 20 {
        once(life);
    }
    if *requests >= 20 {
        println!("now");
    }
    let Some(key) = words.get(1) else { return Ok("+PONG\r\n".into()) };
    let mut file = File::options().write(true).create(true).truncate(false).open(key)?;
    if let Some(value) = words.get(2) {
        file.write_all(format!("{value:20}").as_bytes())?;
    }
    file.sync_all().and_then(|()| File::open(".")?.sync_all())?;
    Ok(match fs::read_to_string(key)?.trim() {
        _ if words.len() > 2 => "+OK\r\n".into(),
        "" => "$-1\r\n".into(),
        value => format!("${}\r\n{value}\r\n", value.len()),
    })
}

fn serve(stream: &TcpStream, life: u64) -> io::Result<()> {
    let (mut lines, mut output) = (BufReader::new(stream).lines().map_while(Result::ok), stream);
    while let Some(count) = lines.next().and_then(|line| line[1..].parse::<usize>().ok()) {
        let words = Vec::from_iter(lines.by_ref().take(2 * count).skip(1).step_by(2));
        output.write_all(answer(&words, life)?.as_bytes())?;
    }
    Ok(())
}

fn main() -> io::Result<()> {
    let life = mark("");
    for stream in TcpListener::bind(std::env::args().nth(1).expect("an address"))?.incoming() {
        std::thread::spawn(move || serve(&stream?, life));
    }
    Ok(())
}
