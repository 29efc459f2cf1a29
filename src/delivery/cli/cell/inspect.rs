//! `bko-install cell list`, `show` and `stores`. They read the cluster, and write nothing to it.

use bko_base::names::dns_label;
use bko_delivery_core::stores::view::{CellView, StoreView};
use bko_engine::cli::connect::connect;
use bko_engine::cli::{Global, OutputArgs};
use clap::Args;

use crate::cli::{block_on, print, width};
use crate::ops::{Failure, cells};

/// Flags of `cell show` and `cell stores`.
#[derive(Debug, Args)]
pub struct CellArgs {
    /// Name of the Cell
    #[arg(value_parser = cell_name)]
    name: String,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `cell list`.
pub fn list(args: OutputArgs, global: &Global) -> Result<(), Failure> {
    let cells = block_on(async { cells::list(&connect(global).await?).await })?;
    let cells: Vec<_> = cells.into_iter().map(CellView::from).collect();
    match cells.is_empty() {
        true => print(args, &cells, "no Cells found; add one to the value delivery.cells"),
        false => print(args, &cells, &CellView::table(&cells, false, width())),
    }
}

/// Runs `cell show`.
pub fn show(args: &CellArgs, global: &Global) -> Result<(), Failure> {
    let cell = CellView::from(block_on(async { cells::get(&connect(global).await?, &args.name).await })?);
    print(args.output, &cell, &CellView::table(std::slice::from_ref(&cell), true, width()))
}

/// Runs `cell stores`.
pub fn stores(args: &CellArgs, global: &Global) -> Result<(), Failure> {
    let stores = block_on(async {
        let client = connect(global).await?;
        cells::stores(&client, &cells::get(&client, &args.name).await?.spec.namespace).await
    })?;
    let stores: Vec<_> = stores.iter().map(StoreView::from).collect();
    print(args.output, &stores, &StoreView::table(&stores, width()))
}

pub(crate) fn cell_name(text: &str) -> Result<String, String> {
    text.split('.').try_for_each(|label| dns_label(label).map(drop)).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}
