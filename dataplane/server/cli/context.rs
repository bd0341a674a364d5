//! `orion context`: saves the URL and the token of a server under a name.

use super::output::Rows;
use super::remote::Remote;
use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;

/// Options of `orion context`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Save a server's URL under a name, with the token and the CA certificates of the options or the
    /// environment.
    Save {
        /// The name. An earlier context of that name is replaced.
        name: String,
        /// The URL of the server.
        #[arg(long)]
        url: String,
        #[command(flatten)]
        remote: Remote,
    },
    /// Choose the context of the commands that get no URL from an option or the environment.
    Use {
        /// The name. Without it, commands go to http://127.0.0.1:8091 again.
        name: Option<String>,
    },
    /// List the contexts, without their tokens.
    List,
    /// Delete a context.
    Remove {
        /// The name.
        name: String,
    },
}

/// How to reach one server.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Context {
    pub url: String,
    pub token: Option<String>,
    pub ca_cert: Option<PathBuf>,
}

#[derive(Default, Serialize, Deserialize)]
struct Saved {
    current: Option<String>,
    contexts: BTreeMap<String, Context>,
}

fn path() -> Option<PathBuf> {
    let folder = |name| {
        std::env::var_os(name)
            .filter(|it| !it.is_empty())
            .map(PathBuf::from)
    };
    let config = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")));
    Some(config?.join("orion/contexts.json"))
}

impl Saved {
    fn read() -> anyhow::Result<Saved> {
        let Some(path) = path().filter(|path| path.exists()) else {
            return Ok(Saved::default());
        };
        let read = || anyhow::Ok(serde_json::from_str(&orion_api::text::read(&path)?)?);
        read().with_context(|| format!("cannot read {}", path.display()))
    }

    /// Only its owner can read the file.
    fn write(&self) -> anyhow::Result<()> {
        let path = path().context("neither XDG_CONFIG_HOME nor HOME is set")?;
        let write = || -> io::Result<()> {
            let folder = path.parent().unwrap_or(&path);
            std::fs::create_dir_all(folder)?;
            let file = tempfile::NamedTempFile::new_in(folder)?;
            serde_json::to_writer_pretty(&file, self)?;
            file.as_file().sync_all()?;
            Ok(file.persist(&path).map(drop)?)
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }

    fn get(&self, name: &str) -> anyhow::Result<&Context> {
        let context = self.contexts.get(name);
        context.with_context(|| {
            format!("there is no context {name:?}\nhelp: `orion context list` shows the saved ones")
        })
    }
}

/// The context of this name, or else the chosen one, if there is one.
pub(super) fn find(name: Option<&str>) -> anyhow::Result<Option<Context>> {
    let saved = Saved::read()?;
    name.or(saved.current.as_deref())
        .map(|name| saved.get(name).cloned())
        .transpose()
}

pub(super) fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let mut saved = Saved::read()?;
    match &options.command {
        Command::Save { name, url, remote } => {
            orion_api::client::Client::new(url, None)?;
            let (token, ca_cert) = remote.credentials();
            let ca_cert = ca_cert.map(std::path::absolute).transpose()?;
            let url = url.trim_end_matches('/').to_owned();
            saved
                .contexts
                .insert(name.clone(), Context { url, token, ca_cert });
            eprintln!("Saved. Pass `--context {name}` to a command, or run `orion context use {name}`.");
        }
        Command::Use { name } => {
            name.as_deref().map(|name| saved.get(name)).transpose()?;
            saved.current.clone_from(name);
        }
        Command::Remove { name } => {
            saved.get(name)?;
            saved.contexts.remove(name);
            saved.current.take_if(|current| current == name);
        }
        Command::List => {
            let mut rows = Rows::new(&["NAME", "URL", "TOKEN", "IN USE"]);
            let yes = |is_so: bool| if is_so { "yes" } else { "no" }.to_owned();
            for (name, it) in &saved.contexts {
                rows.add(vec![
                    name.clone(),
                    it.url.clone(),
                    yes(it.token.is_some()),
                    yes(saved.current.as_ref() == Some(name)),
                ]);
            }
            return Ok(rows.print(out)?);
        }
    }
    saved.write()
}
