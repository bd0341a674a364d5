//! Minimal PostgreSQL and Redis clients. On kind, the scenarios run in a container without psql or redis-cli.

use crate::sample::WITHIN;
use anyhow::{Context, Result, bail, ensure};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use url::Url;

/// Runs a statement on a new connection. Returns its last value, if it has rows of one column.
pub fn postgres(url: &Url, sql: &str) -> Result<Option<String>> {
    const VERSION_3: &str = "\0\x03\0\0";
    let mut stream = connect(url)?;
    let (user, database) = (url.username(), url.path().trim_start_matches('/'));
    send(
        &mut stream,
        b"",
        &format!("{VERSION_3}user\0{user}\0database\0{database}\0"),
    )?;
    let (mut unsent, mut value) = (Some(sql), None);
    loop {
        let mut header = [0; 5];
        stream.read_exact(&mut header)?;
        let [tag, length @ ..] = header;
        let mut body = vec![0; u32::from_be_bytes(length).saturating_sub(4) as usize];
        stream.read_exact(&mut body)?;
        match (tag, &body[..]) {
            // AuthenticationCleartextPassword
            (b'R', [0, 0, 0, 3]) => send(&mut stream, b"p", url.password().unwrap_or_default())?,
            // DataRow
            (b'D', [0, 1, _, _, _, _, text @ ..]) => value = Some(String::from_utf8(text.to_vec())?),
            // ErrorResponse
            (b'E', _) => bail!("{sql}: {}", String::from_utf8_lossy(&body).replace('\0', " ")),
            // ReadyForQuery
            (b'Z', _) => match unsent.take() {
                Some(sql) => send(&mut stream, b"Q", sql)?,
                None => return Ok(value),
            },
            _ => {}
        }
    }
}

/// Sends a PostgreSQL message whose body is `text` and a zero byte.
fn send(stream: &mut TcpStream, tag: &[u8], text: &str) -> Result<()> {
    let length = u32::try_from(text.len() + 5)?.to_be_bytes();
    Ok(stream.write_all(&[tag, &length, text.as_bytes(), b"\0"].concat())?)
}

/// Runs a command on a new connection. Its reply must be a status or a string of one line.
pub fn redis(url: &Url, command: &[&str]) -> Result<String> {
    let mut stream = connect(url)?;
    let mut lines = BufReader::new(stream.try_clone()?).lines();
    let mut next_line = || anyhow::Ok(lines.next().context("the connection was closed")??);
    let mut call = |words: &[&str]| {
        write!(stream, "*{}\r\n", words.len())?;
        for word in words {
            write!(stream, "${}\r\n{word}\r\n", word.len())?;
        }
        let line = next_line()?;
        if let Some(status) = line.strip_prefix('+') {
            return Ok(status.to_owned());
        }
        ensure!(line.starts_with('$') && line != "$-1", "{}: {line}", words[0]);
        next_line()
    };
    call(&["AUTH", url.username(), url.password().unwrap_or_default()])?;
    call(command)
}

fn connect(url: &Url) -> Result<TcpStream> {
    let address = url
        .host_str()
        .zip(url.port())
        .context("the URL has no host and port")?;
    let stream = TcpStream::connect(address).with_context(|| format!("cannot connect to {address:?}"))?;
    stream.set_read_timeout(Some(WITHIN))?;
    Ok(stream)
}
