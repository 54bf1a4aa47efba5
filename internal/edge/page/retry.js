// Repeats a refused request after its Retry-After, with exponential backoff and jitter. It also runs in an
// operator's own page, which need not have the element for the countdown.
(() => {
  const wait = Number(document.currentScript.dataset.token.split(".").pop());
  // Returns the number of this attempt, and stores it for the next load.
  const record = (known) => {
    try {
      const [count, at, url] = JSON.parse(sessionStorage.subakRetry || "[]");
      const n = known || (url === location.href && Date.now() - at < 120000 ? count + 1 : 1);
      sessionStorage.subakRetry = JSON.stringify([n, Date.now(), location.href]);
      return n;
    } catch {
      // Without storage the attempts cannot be counted, so each one waits as long as a late one.
      return 6;
    }
  };
  const attempt = record();
  // A forgotten tab must not add to the load for days.
  if (attempt > 20) return;

  const due = Date.now() + 1000 * Math.max(wait, Math.min(2 ** attempt, 60)) * (1 + Math.random() / 2);
  const countdown = document.getElementById("subak-retry") ?? {};
  const tick = () => {
    const left = due - Date.now();
    if (left <= 0) {
      record(attempt);
      countdown.textContent = "Trying again. If this is a download, look for it among your downloads.";
      return again();
    }
    countdown.textContent = `This page will try again in ${Math.ceil(left / 1000)}s.`;
    setTimeout(tick, left % 1000 || 1000);
  };
  tick();
})();
