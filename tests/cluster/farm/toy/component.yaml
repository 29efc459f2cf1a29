description: Answers greetings
family: toy
runlevel: rc3
needs: [namespaces]
images: [image]
values:
  toy.enabled:
    type: bool
    default: false
    description: Whether the toy is installed
  toy.answer:
    type: string
    format: word
    default: hello
    description: What a greeting is answered with
