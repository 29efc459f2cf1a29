//! What the profile `server` takes with three idle apps and five add-ons: requests to the API server, and memory.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

#[path = "../tests/apps/node/idle.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod idle;
#[path = "../tests/apps/node/internet.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod internet;
#[path = "../tests/apps/node/registry.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod registry;
#[path = "../tests/apps/node/world.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod world;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use bko_testkit::Node;
use clap::Parser;

use world::World;

#[derive(Parser)]
struct Args {
    /// How long requests are counted. The rarest ones come every 15 minutes
    #[arg(default_value_t = 15, value_parser = clap::value_parser!(u16).range(1..))]
    minutes: u16,
    /// Cargo passes this
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

async fn measure(world: &World, args: &Args) -> Result<()> {
    idle::prepare(world).await?;
    let requests = idle::Requests::during(world, Duration::from_secs(60 * u64::from(args.minutes))).await?;
    println!("{requests}\n{}", idle::Memory::now(world).await?);
    Ok(())
}

fn main() -> ExitCode {
    let args = Args::parse();
    bko_testkit::k3s::choose();
    bko_testkit::enter::<Node>(|node, runtime| {
        match runtime.block_on(World::tell(node, async |world| measure(world, &args).await)) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("error: {error:#}");
                ExitCode::FAILURE
            }
        }
    })
}
