// Clears the visitor whose form was refused, and then offers to go back. It never reloads: if another site
// has sent the form, the browser could repeat it as this site's own, with the cookies that guard against that.
{
  const [title, text, button] = ["h1", "p", "button"].map((tag) => document.querySelector(tag));
  const later = [title.textContent, text.textContent];
  const show = (words, busy) => {
    [title.textContent, text.textContent] = words;
    document.body.className = busy ? "busy" : "";
    button.hidden = busy;
  };
  button.onclick = () => history.back();

  show(["One moment", "This site is very busy. Your browser is doing a short check."], true);
  solve(document.currentScript.dataset.token, (stored) => {
    show(stored ? ["Please send it again", "The site was too busy to process what you sent. Your browser now has priority."] : later, false);
  });
}
