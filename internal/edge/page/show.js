// Changes the words of a built-in page with a button.
const [title, text, button] = document.querySelectorAll("h1,p,button");
const show = (words, state) => {
  [title.textContent, text.textContent] = words;
  document.body.className = state;
  button.hidden = !!state;
};
// biome-ignore lint/correctness/noUnusedVariables: render.go appends the scripts that use it
const later = [title.textContent, text.textContent];
show(["One moment", "Your browser is doing a short check."], "busy");
