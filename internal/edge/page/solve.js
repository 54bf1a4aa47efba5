// Solves the puzzle of internal/edge/clearance/puzzle.go, and stores the solution in cookies. It takes
// the token of a page, and calls done with whether the browser has accepted the host's own cookie.
// biome-ignore lint/correctness/noUnusedVariables: render.go appends the script that calls it
const solve = (token, done) => {
  const [puzzle, ttl, seal, labels] = token.slice(token.search(/\w{64}/)).split(".");

  // SHA-256 (FIPS 180-4) of one block. crypto.subtle needs HTTPS, and is slower for many short inputs.
  // The constants are the fractional parts of the square and cube roots of the first primes.
  const primes = [];
  for (let n = 2; primes.length < 64; n++) if (primes.every((p) => n % p)) primes.push(n);
  const roots = (root) => Int32Array.from(primes, (p) => (root(p) % 1) * 2 ** 32);
  const H = roots(Math.sqrt), K = roots(Math.cbrt);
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

  const secure = location.protocol === "https:";
  const store = (prefix, cookie, domain) => {
    try {
      // biome-ignore lint/suspicious/noDocumentCookie: the Cookie Store API needs HTTPS
      document.cookie = `${secure ? prefix : ""}${cookie};Path=/;Max-Age=${ttl};SameSite=${secure ? "None;Secure" : "Lax"}${domain}`;
      return document.cookie.includes(cookie);
    } catch {
      return false;
    }
  };

  // Searches in slices, so that the browser can draw the page in between.
  const search = () => {
    while (Math.clz32(hash()) < work) if (++w[8] % 32768 === 0) return setTimeout(search);
    const proof = `${puzzle}.${w[8].toString(16).padStart(8, "0")}`;
    const domain = location.hostname.split(".").slice(labels).join(".");
    if (seal) store("__Secure-", `subak_proof_${seal.slice(0, 8)}=${seal}.${proof}`, `;Domain=${domain}`);
    done(store("__Host-", `subak_proof=${proof}`, ""));
  };
  setTimeout(search);
};
