//! `orion token`: creates Ed25519 key pairs and signs tokens with them.
//!
//! The claims of a token and their verification are defined in [`orion_session::auth`].

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context;
use orion_api::permissions::{Permission, Permissions};
use orion_api::{DatabaseName, InvalidName};

use orion_session::auth::{Claims, Right, SigningKey};

/// Options of `orion token`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Create an Ed25519 key pair for signing tokens.
    ///
    /// PREFIX.key is the private key, which signs tokens and must stay secret. PREFIX.pub is the public key,
    /// for `auth.public_key_files` in the server's configuration. Existing files are never overwritten.
    Keys {
        /// The path of the two files, without their extensions.
        #[arg(default_value = "orion-token")]
        prefix: PathBuf,
    },
    /// Sign a token and print it.
    Create {
        /// The file with the private key, as `orion token keys` writes it.
        #[arg(long, short, default_value = "orion-token.key")]
        key: PathBuf,
        /// Restrict the token to the database with this name or id. By default it is valid for all databases,
        /// and a server with `auth.require_scope` rejects it unless it is an admin token.
        #[arg(long, short, value_parser = parse_database)]
        database: Option<String>,
        /// The access that the token grants.
        #[arg(long, short, value_enum, default_value_t = Access::Rw)]
        access: Access,
        /// Also grant access to the admin API, which covers all databases. With `-a ro` that access is
        /// read-only.
        #[arg(long, conflicts_with = "database")]
        admin: bool,
        /// Make a provisioner's token, which may create, change, use and drop the databases whose names start
        /// with this text, and have the server sign tokens for them.
        #[arg(long, value_name = "PREFIX", conflicts_with_all = ["database", "admin"])]
        provisioner: Option<DatabaseName>,
        /// Also allow reading the past of its databases, by names such as shop@v12. The past holds deleted
        /// rows.
        #[arg(long)]
        history: bool,
        /// Allow only these actions, as in notes:data_read,data_add or all:data_read. Repeat the option for several
        /// tables. The other actions are data_update, data_delete, schema_add, schema_update and schema_delete.
        #[arg(long, short, value_name = "TABLE:ACTIONS", conflicts_with_all = ["admin", "provisioner"])]
        permissions: Vec<Permission>,
        /// With `-a call`, allow only this procedure. Repeat the option for several.
        #[arg(long, value_name = "NAME")]
        procedure: Vec<String>,
        /// How long the token is valid, such as 90s, 15m, 12h or 30d, or "never" for a token that does not
        /// expire.
        #[arg(long, short, default_value = "30d", value_parser = parse_lifetime)]
        expires: Lifetime,
        /// The person or program that the token is for. The audit log shows it with each admin action,
        /// and procedures get it as the claim `sub`.
        #[arg(long)]
        subject: Option<String>,
    },
}

/// What a token allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Access {
    /// Read only.
    Ro,
    /// Read and write.
    Rw,
    /// Only call exposed procedures.
    Call,
}

impl From<Access> for Right {
    fn from(access: Access) -> Right {
        match access {
            Access::Ro => Right::Ro,
            Access::Rw => Right::Rw,
            Access::Call => Right::Call,
        }
    }
}

/// Accepts a name or an id. Every id is also a valid name.
fn parse_database(text: &str) -> Result<String, InvalidName> {
    match text == DatabaseName::of_views().as_str() {
        true => Ok(text.to_owned()),
        false => text.parse::<DatabaseName>().map(String::from),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lifetime(pub Option<Duration>);

pub(super) fn parse_lifetime(text: &str) -> Result<Lifetime, String> {
    if text == "never" {
        return Ok(Lifetime(None));
    }
    let unit = match text.chars().last() {
        Some('s') => 1,
        Some('m') => 60,
        Some('h') => 3600,
        Some('d') => 24 * 3600,
        _ => return Err("must end with s, m, h or d, or be \"never\"".into()),
    };
    let number = text[..text.len() - 1].parse::<u32>();
    let number = number.map_err(|_| "must begin with a whole number of at most ten digits".to_owned())?;
    Ok(Lifetime(Some(Duration::from_secs(u64::from(number) * unit))))
}

/// Makes keys or a token.
pub(super) fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    match &options.command {
        Command::Keys { prefix } => make_keys(prefix, out),
        Command::Create {
            key,
            database,
            access,
            admin,
            provisioner,
            history,
            permissions,
            procedure,
            expires,
            subject,
        } => {
            match access {
                Access::Call => anyhow::ensure!(
                    !(*admin || *history || provisioner.is_some()),
                    "`-a call` cannot be combined with --admin, --provisioner or --history"
                ),
                _ => anyhow::ensure!(procedure.is_empty(), "--procedure needs `-a call`"),
            }
            let key = read_key(key)?;
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let claims = Claims {
                id: database.clone(),
                a: Some((*access).into()),
                procedures: (!procedure.is_empty()).then(|| procedure.clone()),
                admin: *admin,
                history: *history,
                perm: (!permissions.is_empty()).then(|| Permissions(permissions.clone())),
                exp: expires.0.map(|lifetime| (now + lifetime).as_secs() as f64),
                iat: Some(now.as_secs() as f64),
                ..Claims::default()
            };
            let claims = match provisioner {
                Some(prefix) => Claims {
                    provision: true,
                    ..claims.under(prefix.to_string())
                },
                None => claims,
            };
            let token = match subject {
                Some(subject) => claims.sign_for(subject, &key)?,
                None => claims.sign(&key)?,
            };
            writeln!(out, "{token}")?;
            Ok(())
        }
    }
}

fn make_keys(prefix: &Path, out: &mut impl Write) -> anyhow::Result<()> {
    let key = SigningKey::generate()?;
    let (private, public) = (suffixed(prefix, ".key"), suffixed(prefix, ".pub"));
    write_new(&private, &key.to_pem(), 0o600)?;
    // Remove the private key on failure. Next to an older public key it would look like part of that pair.
    write_new(&public, &key.public().to_pem(), 0o644)
        .inspect_err(|_| drop(std::fs::remove_file(&private)))?;
    writeln!(out, "{}\n{}", private.display(), public.display())?;
    Ok(())
}

fn suffixed(prefix: &Path, suffix: &str) -> PathBuf {
    let mut name = prefix.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Never overwrites an existing key, because tokens that have been issued depend on it.
fn write_new(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    let file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(|| format!("cannot write {path:?}"))
}

fn read_key(path: &Path) -> anyhow::Result<SigningKey> {
    let text = orion_api::text::read(path)
        .with_context(|| format!("cannot read the private key {path:?} (`orion token keys` creates one)"))?;
    SigningKey::parse(&text).with_context(|| format!("{path:?} is not a valid private key"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::DatabaseId;
    use orion_engine::database::Access as Allowed;
    use orion_session::auth::{PublicKey, Verifier};

    #[test]
    fn no_private_key_is_left_beside_the_public_key_of_another() {
        let directory = tempfile::tempdir().expect("a directory");
        let prefix = directory.path().join("k");
        std::fs::write(suffixed(&prefix, ".pub"), "older").expect("written");
        make_keys(&prefix, &mut Vec::new()).expect_err("keys are never replaced");
        assert!(!suffixed(&prefix, ".key").exists());
    }

    #[test]
    fn a_token_verifies_with_the_public_key_until_it_expires() {
        let directory = tempfile::tempdir().expect("a directory");
        let prefix = directory.path().join("k");
        make_keys(&prefix, &mut Vec::new()).expect("made");
        assert!(
            make_keys(&prefix, &mut Vec::new()).is_err(),
            "keys are never replaced"
        );
        let command = Command::Create {
            key: suffixed(&prefix, ".key"),
            database: Some("appdb".into()),
            access: Access::Ro,
            admin: false,
            provisioner: None,
            permissions: Vec::new(),
            procedure: Vec::new(),
            history: false,
            expires: parse_lifetime("1h").expect("valid"),
            subject: None,
        };
        let mut out = Vec::new();
        run(&Options { command }, &mut out).expect("signed");
        let token = String::from_utf8(out).expect("ASCII");
        let public = std::fs::read_to_string(suffixed(&prefix, ".pub")).expect("there");
        let verifier = Verifier {
            keys: vec![PublicKey::parse(&public).expect("a key")],
            tokens: Vec::new(),
            ..Verifier::default()
        };
        let now = SystemTime::now();
        let grant = verifier.verify(token.trim(), now).expect("accepted");
        assert_eq!(grant.access(DatabaseId::random(), "appdb"), Ok(Allowed::Read));
        assert!(grant.access(DatabaseId::random(), "other").is_err() && grant.admin(Allowed::Read).is_err());
        assert!(
            verifier
                .verify(token.trim(), now + Duration::from_secs(7200))
                .is_err()
        );
    }

    #[test]
    fn lifetimes_are_read_or_refused() {
        assert_eq!(
            parse_lifetime("2d"),
            Ok(Lifetime(Some(Duration::from_secs(172_800))))
        );
        assert_eq!(parse_lifetime("never"), Ok(Lifetime(None)));
        for wrong in ["", "5", "d", "1y", "-1d", "99999999999d", "1é"] {
            assert!(parse_lifetime(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn no_token_is_for_a_database_that_cannot_be() {
        for good in ["app", "_orion", &DatabaseId::random().to_string()] {
            assert_eq!(parse_database(good).as_deref(), Ok(good));
        }
        for wrong in ["", "App", "a,b"] {
            assert!(parse_database(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_missing_key_says_how_to_make_one() {
        let error = read_key(Path::new("/no/such.key"))
            .map(drop)
            .expect_err("missing");
        assert!(format!("{error:#}").contains("orion token keys"));
    }
}
