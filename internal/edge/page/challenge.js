// Clears the visitor, and reloads. Until this script has run, the page tells the visitor to try again later.
{
  const [title, text, button] = ["h1", "p", "button"].map((tag) => document.querySelector(tag));
  const later = [title.textContent, text.textContent];
  const show = (words, busy) => {
    [title.textContent, text.textContent] = words;
    document.body.className = busy ? "busy" : "";
    button.hidden = busy;
  };
  button.onclick = () => location.reload();

  // Counts the challenges in a row. The node may reject every solution, for example because the
  // visitor's network changes with each request, and the page must not reload forever.
  const attempt = () => {
    const first = performance.navigation?.type === 0;
    try {
      const [count, at] = JSON.parse(sessionStorage.subakChallenge || "[]");
      const n = !first && Date.now() - at < 120000 ? count + 1 : 1;
      sessionStorage.subakChallenge = JSON.stringify([n, Date.now()]);
      return n;
    } catch {
      return first ? 1 : Infinity;
    }
  };

  show(["One moment", "This site is very busy. Your browser is doing a short check, and will then load the page."], true);
  solve(document.currentScript.dataset.token, (stored) => {
    if (!stored) show(later, false);
    else if (attempt() > 3) show([later[0], "Please try again later."], false);
    else location.reload();
  });
}
