//! Signatures of OCI artefacts, as cosign makes and verifies them.
