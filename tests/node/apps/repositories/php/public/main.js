document.querySelector("h1").textContent = "The first heading";

fetch("/api/notes")
  .then((answer) => answer.json())
  .then((notes) => {
    const items = notes.map((note) => Object.assign(document.createElement("li"), { textContent: note.title }));
    document.querySelector("ul").append(...items);
  });
