// Clears the visitor, and repeats the request. Until this script has run, the page tells the visitor to try again later.
button.onclick = again;

// Counts the challenges in a row. The node may reject every solution, for example because the
// visitor's network changes with each request, and the page must not reload forever.
const attempt = () => {
  const first = performance.navigation?.type === 0;
  try {
    const [count, at] = JSON.parse(sessionStorage.subakChallenge || "[]");
    const n = !first && Date.now() - at < 12e4 ? count + 1 : 1;
    sessionStorage.subakChallenge = JSON.stringify([n, Date.now()]);
    return n;
  } catch {
    return first ? 1 : Infinity;
  }
};

solve(document.currentScript.dataset.token, (stored) => {
  if (!stored) return show(later, "");
  if (attempt() > 3) return show([later[0], "Please try again later."], "");
  show(["All set", "Your page or download is starting."], "ok");
  again();
});
