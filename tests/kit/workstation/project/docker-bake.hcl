group "default" {
  targets = ["baked"]
}

target "baked" {
  args = { WORD = "baked" }
  tags = ["shop:baked"]
}
