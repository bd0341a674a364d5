//! `kubectl orion console`: opens a group's web console with a temporary admin token.

use super::cluster::{Cluster, GROUPS};
use super::port_forward::PortForward;
use anyhow::{Context, bail};
use orion_session::auth::{Claims, Right, SigningKey};
use serde_json::Value;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, UNIX_EPOCH};

const TOKEN_LIFETIME: Duration = Duration::from_secs(8 * 3600);

/// Options of `kubectl orion console`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The name of the ReplicationGroup. It may be left out if the namespace has only one.
    group: Option<String>,
    /// The local port. The default is a free one.
    #[arg(long)]
    port: Option<u16>,
    /// Sign in with a token that cannot change anything.
    #[arg(long)]
    read_only: bool,
    /// Only print the link. By default it is opened with BROWSER, or with the desktop's browser.
    #[arg(long)]
    no_open: bool,
}

pub(super) fn run(cluster: &Cluster, options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let group = match &options.group {
        Some(name) => cluster.object(GROUPS, name)?,
        None => only_group(cluster)?,
    };
    let (name, spec) = (name_of(&group), &group["spec"]);
    let access = if options.read_only { Right::Ro } else { Right::Rw };
    let page = match spec["auth"]["mode"].as_str() {
        None | Some("Token") => format!("login#token={}", admin_token(cluster, name, access)?),
        Some(_) if options.read_only => bail!("--read-only needs tokens, but the group {name} uses none"),
        Some(_) => String::new(),
    };
    let forward = PortForward::start(cluster, name, options.port)?;
    let has_tls = spec["tls"]["clients"] == "Required";
    // The nodes' certificates cover `localhost`, but no IP address.
    let server = if has_tls {
        "https://localhost"
    } else {
        "http://127.0.0.1"
    };
    let url = format!("{server}:{}/_orion/console/{page}", forward.port);
    writeln!(out, "{url}")?;
    out.flush()?;
    if has_tls {
        eprintln!("The browser shows a warning unless it trusts the group's certificate authority.");
    }
    eprintln!("Forwarding to the group {name}. Press Ctrl-C to stop.");
    if !options.no_open {
        open_browser(url);
    }
    forward.wait()?;
    bail!(
        "the port-forward to the group {name} has ended\n\
         help: its pod may have stopped; run the command again"
    )
}

fn name_of(group: &Value) -> &str {
    group["metadata"]["name"].as_str().unwrap_or_default()
}

fn only_group(cluster: &Cluster) -> anyhow::Result<Value> {
    match cluster.list(GROUPS, &[])?.as_slice() {
        [group] => Ok(group.clone()),
        [] => {
            bail!("the namespace has no ReplicationGroup\nhelp: `kubectl orion status -A` lists all groups")
        }
        groups => bail!(
            "the namespace has several groups: {}\nhelp: name one, as in `kubectl orion console <group>`",
            Vec::from_iter(groups.iter().map(name_of)).join(", ")
        ),
    }
}

fn admin_token(cluster: &Cluster, group: &str, access: Right) -> anyhow::Result<String> {
    let name = format!("{group}-keys");
    let key = SigningKey::parse(cluster.secret(&name)?.require("token.key")?);
    let key = key.with_context(|| format!("token.key in the Secret {name} is not a valid private key"))?;
    let claims = Claims {
        a: Some(access),
        admin: true,
        exp: Some((UNIX_EPOCH.elapsed()? + TOKEN_LIFETIME).as_secs() as f64),
        ..Claims::default()
    };
    let user = std::env::var("USER").unwrap_or_else(|_| "unknown".to_owned());
    Ok(claims.sign_for(&format!("kubectl-orion:{user}"), &key)?)
}

/// Does not wait, because the program may be the browser itself.
fn open_browser(url: String) {
    let default = if cfg!(target_os = "macos") {
        "open"
    } else {
        "xdg-open"
    };
    let mut browser = Command::new(std::env::var_os("BROWSER").unwrap_or(default.into()));
    // In its own process group, the browser survives the Ctrl-C that ends the plugin.
    browser.arg(url).process_group(0);
    browser
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    std::thread::spawn(move || {
        if !browser.status().is_ok_and(|status| status.success()) {
            eprintln!("No browser could be started. Open the link yourself.");
        }
    });
}
