"""The story adds one file of `changes` at a time."""
