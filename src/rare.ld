/* Code that a server runs seldom or never, placed after all the rest.

   The kernel maps an executable in blocks of 64 KiB or more. This code would share
   blocks with code that runs, and count towards the memory of every server. A pattern
   that is wrong or out of date costs memory only; `benches/scale` measures it. */
SECTIONS {
  .text.rare : {
    /* The installer and the clients */
    *(.text.*7install* .text.*..install..* .text.*4plan* .text.*..plan..* .text.*preflight*)
    *(.text.*minijinja* .text.*rcgen* .text.*yasna* .text.*clap_mangen* .text.*clap_complete*)
    *(.text.*bko_farm6client* .text.*bko_farm..client* .text.*bko_registry*)
    /* One host, and the companion */
    *(.text.*bko_farm4host* .text.*bko_farm..host* .text.*redb* .text.*BalancingContext*)
    *(.text.*bko_farm9companion* .text.*tonic* .text.*bollard* .text.*2h2[0-9]*)
    /* Schemas, patterns and reports of errors */
    *(.text.*schemars* .text.*utoipa* .text.*regex_* .text.*aho_corasick* .text.*jsonpath*)
    *(.text.*annotate_snippets* .text.*gimli* .text.*backtrace*)
    /* Parts of libraries that other commands use */
    *(.text.*current_thread* .text.*futures_unordered* .text.*reqwest* .text.*sigstore* .text.*roxmltree*)
    *(.text.*5slice4sort* .text.*VolumeSource* .text.*Affinity*)
  }
} INSERT AFTER .text;
