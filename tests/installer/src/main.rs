//! `orion-installer <folder> <package>…` installs packages of conda-forge, with what they need, into a new
//! folder.
//!
//! rattler is conda's own client library. Its command line would do the same, but does not build without
//! CMake.

use anyhow::Context;
use rattler::install::Installer;
use rattler_conda_types::{
    Channel, ChannelConfig, GenericVirtualPackage, MatchSpec, ParseStrictness, Subdir,
};
use rattler_repodata_gateway::Gateway;
use rattler_solve::{SolverImpl, SolverTask, resolvo::Solver};
use rattler_virtual_packages::{VirtualPackage, VirtualPackageOverrides};
use std::path::PathBuf;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let folder = PathBuf::from(arguments.next().context("usage: <folder> <package>…")?);
    let wanted = arguments.map(|package| MatchSpec::from_str(&package, ParseStrictness::Lenient));
    let wanted = wanted.collect::<Result<Vec<_>, _>>()?;

    let channel = Channel::from_str(
        "conda-forge",
        &ChannelConfig::default_with_root_dir(folder.clone()),
    )?;
    let platform = Subdir::current().context("conda has no packages for this kind of machine")?;
    let query = Gateway::new().query([channel], [platform, Subdir::NoArch], wanted.clone());
    let index = query
        .recursive(true)
        .await
        .context("reading the index of conda-forge")?;

    // The C library and the kernel of this machine.
    let machine = VirtualPackage::detect(&VirtualPackageOverrides::default(), None)?;
    let solved = Solver.solve(SolverTask {
        specs: wanted,
        virtual_packages: machine.into_iter().map(GenericVirtualPackage::from).collect(),
        ..SolverTask::from_iter(index.iter())
    })?;

    Installer::new().install(&folder, solved.records).await?;
    Ok(())
}
