// Solves the puzzle of internal/edge/clearance/puzzle.go, stores the solution in a cookie, and reloads.
// Until this script has run, the page tells the visitor to try again later.
(() => {
  const [, puzzle, ttl] = document.currentScript.dataset.token.split(".");
  const [title, text, button] = ["h1", "p", "button"].map((tag) => document.querySelector(tag));
  const later = [title.textContent, text.textContent];
  const show = (words, busy) => {
    [title.textContent, text.textContent] = words;
    document.body.className = busy ? "busy" : "";
    button.hidden = busy;
  };
  button.onclick = () => location.reload();

  // SHA-256 (FIPS 180-4) of one block. crypto.subtle needs HTTPS, and is slower for many short inputs.
  // The constants are the fractional parts of the square and cube roots of the first primes.
  const primes = [];
  for (let n = 2; primes.length < 64; n++) if (primes.every((p) => n % p)) primes.push(n);
  const roots = (root) => Int32Array.from(primes, (p) => (root(p) % 1) * 2 ** 32);
  const H = roots(Math.sqrt);
  const K = roots(Math.cbrt);
  const w = new Int32Array(64);
  w.set(puzzle.match(/.{8}/g).map((word) => parseInt(word, 16)));
  w[9] = 1 << 31;
  w[15] = 36 * 8;
  const work = (w[0] >> 16) & 255;
  // Returns the first word of the hash. The rotations are written out for browsers without a JIT.
  const hash = () => {
    let a = H[0], b = H[1], c = H[2], d = H[3], e = H[4], f = H[5], g = H[6], h = H[7];
    for (let i = 0; i < 64; i++) {
      if (i > 15) {
        const x = w[i - 15], y = w[i - 2];
        w[i] = w[i - 16] + w[i - 7] + (x >>> 7 ^ x << 25 ^ x >>> 18 ^ x << 14 ^ x >>> 3) +
          (y >>> 17 ^ y << 15 ^ y >>> 19 ^ y << 13 ^ y >>> 10);
      }
      const t = h + (e >>> 6 ^ e << 26 ^ e >>> 11 ^ e << 21 ^ e >>> 25 ^ e << 7) + (e & f ^ ~e & g) + K[i] + w[i] | 0;
      const u = (a >>> 2 ^ a << 30 ^ a >>> 13 ^ a << 19 ^ a >>> 22 ^ a << 10) + (a & b ^ a & c ^ b & c) | 0;
      h = g; g = f; f = e; e = d + t | 0; d = c; c = b; b = a; a = t + u | 0;
    }
    return a + H[0];
  };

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

  const store = () => {
    const secure = location.protocol === "https:";
    const cookie = `${secure ? "__Host-" : ""}subak_proof=${puzzle}.${w[8].toString(16).padStart(8, "0")}`;
    try {
      // biome-ignore lint/suspicious/noDocumentCookie: the Cookie Store API needs HTTPS
      document.cookie = `${cookie};Path=/;Max-Age=${ttl};SameSite=Lax${secure ? ";Secure" : ""}`;
      return document.cookie.includes(cookie);
    } catch {
      return false;
    }
  };

  // Searches in slices, so that the browser can draw the page in between.
  const search = () => {
    while (Math.clz32(hash()) < work) if (++w[8] % 32768 === 0) return setTimeout(search);
    if (!store()) show(later, false);
    else if (attempt() > 3) show([later[0], "Please try again later."], false);
    else location.reload();
  };
  show(["One moment", "This site is very busy. Your browser is doing a short check, and will then load the page."], true);
  setTimeout(search);
})();
