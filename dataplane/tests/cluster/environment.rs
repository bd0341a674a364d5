//! The environment of a test cluster: disks, object store, clocks and certificates.

use crate::disks::Disk;
use crate::s3::{BUCKET, KEY_ID, S3Server, SECRET};
use orion_simulator::control::{Machine, Simulation};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// What a group is put on. The default is a folder for each node's data and one for all objects.
#[derive(Default)]
pub struct Environment {
    /// An S3 server in the tests' process in place of the folder of objects.
    pub s3: Option<S3Server>,
    /// MiB of a file system of its own for each node's data.
    pub disk_mib: Option<u32>,
    /// The bytes that the page store leaves free. With the default, a small disk has no page store.
    pub disk_reserve: Option<u64>,
    /// Connects the nodes without proxies, so a node that is down refuses connections.
    pub without_links: bool,
    /// Lines of each node's configuration below `cluster`, by its number.
    pub cluster: Vec<String>,
    /// Bytes of log after which there is a local snapshot; none: few, so that there are many.
    pub snapshot_log_bytes: Option<u64>,
    /// Lines of every node's configuration.
    pub more: String,
}

impl Environment {
    /// The section of the configuration that says where objects lie.
    pub fn object_store(&self, dir: &Path) -> String {
        match &self.s3 {
            None => format!("  url: file://{}\n", dir.join("objects").display()),
            Some(server) => format!(
                "  url: s3://{BUCKET}/root\n  endpoint: {}\n  path_style: true\n  allow_http: true\n",
                server.endpoint()
            ),
        }
    }
}

/// What belongs to one node and outlives its process.
pub struct Place {
    disk: Option<Disk>,
    data: PathBuf,
    disk_reserve: Option<u64>,
    /// Says how slow its disk is.
    delay: PathBuf,
    clocks: PathBuf,
    slept_ms: u64,
    /// Its machine in a simulation.
    machine: Option<Machine>,
}

impl Place {
    /// For the node whose data is in `data`.
    pub fn new(environment: &Environment, data: &Path) -> Place {
        let place = Place {
            disk: environment.disk_mib.map(|mib| Disk::new(data, mib)),
            data: data.to_owned(),
            disk_reserve: environment.disk_reserve,
            delay: data.with_extension("delay"),
            clocks: data.with_extension("clocks"),
            slept_ms: 0,
            machine: Simulation::current().map(Simulation::add_machine),
        };
        place.write_clocks(0);
        place
    }

    /// Returns a command that runs `program` in this environment.
    pub fn command(&self, program: &Path) -> Command {
        let mut command = match &self.disk {
            Some(disk) => disk.command(program),
            None => Command::new(program),
        };
        command
            .env("ORION_CLOCKS", &self.clocks)
            .envs(
                self.disk_reserve
                    .map(|bytes| ("ORION_DISK_RESERVE", bytes.to_string())),
            )
            .env("ORION_DISK", &self.delay)
            .env("AWS_ACCESS_KEY_ID", KEY_ID)
            .env("AWS_SECRET_ACCESS_KEY", SECRET);
        self.machine.inspect(|machine| machine.runs(&mut command));
        command
    }

    /// In a simulation, loses the writes that the node has not synced.
    pub fn cut_power(&self) {
        if let Some(simulation) = Simulation::current().filter(|_| self.data.exists()) {
            simulation.cut_power(&self.data).expect("the power is cut");
        }
    }

    /// The directory of the node's page store, as the test sees it.
    pub fn page_store(&self) -> PathBuf {
        self.disk
            .as_ref()
            .map_or(self.data.clone(), Disk::path)
            .join("pages")
    }

    /// Not a byte fits on the disk any more. False if it has none of its own.
    pub fn fill(&self) -> bool {
        self.disk.as_ref().map(Disk::fill).is_some()
    }

    /// Frees the space on the disk again.
    pub fn empty(&self) {
        if let Some(disk) = &self.disk {
            disk.empty();
        }
    }

    /// Each write of the log takes so much longer, also one that is under way.
    pub fn delay_flushes(&self, time: Duration) {
        replace(&self.delay, &time.as_millis().to_string());
    }

    /// The machine slept so much longer, and its wall clock is `wall_ms` off the right time.
    pub fn set_clocks(&mut self, slept_ms: u64, wall_ms: i64) {
        self.slept_ms += slept_ms;
        self.write_clocks(wall_ms);
    }

    fn write_clocks(&self, wall_ms: i64) {
        replace(&self.clocks, &format!("{} {wall_ms}\n", self.slept_ms));
    }
}

/// By a rename: the process never reads half of it.
fn replace(file: &Path, text: &str) {
    let anew = file.with_extension("anew");
    std::fs::write(&anew, text).expect("written");
    std::fs::rename(&anew, file).expect("renamed");
}
