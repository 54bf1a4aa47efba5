package clearance

import (
	"encoding/hex"
	"net/http"
	"strings"
	"time"
)

// A script can replace neither an HttpOnly cookie, nor a Secure one from a page without TLS. So a
// grant, a solution, and their forms for HTTPS have four different names. Otherwise a cookie from the
// visitor's previous network could keep the challenge page from storing a new one.
const (
	GrantCookie = "subak_clearance"
	ProofCookie = "subak_proof"
	// securePrefix also keeps other subdomains from setting the cookie.
	securePrefix = "__Host-"

	// cookiesMax bounds the work for one request. A browser has at most one cookie of each name.
	cookiesMax = 4
)

// Check returns the newest valid clearance in a request's Cookie headers. presented reports whether
// they contain any cookie with the name of a clearance.
func (ks Keys) Check(lines []string, v Visitor, now time.Time, ttl time.Duration) (newest Clearance, presented bool) {
	found := 0
	for _, line := range lines {
		for line != "" && found < cookiesMax {
			var pair string
			pair, line, _ = strings.Cut(line, ";")
			value, ours := valueOf(pair)
			if !ours {
				continue
			}
			found++
			if c := ks.verify(value, v, now, ttl); c.ID != 0 && c.Issued >= newest.Issued {
				newest = c
			}
		}
	}
	return newest, found > 0
}

func valueOf(pair string) (value string, ours bool) {
	pair = strings.TrimPrefix(strings.TrimLeft(pair, " \t"), securePrefix)
	if value, ours = strings.CutPrefix(pair, GrantCookie+"="); !ours {
		value, ours = strings.CutPrefix(pair, ProofCookie+"=")
	}
	return value, ours
}

// verify returns the zero Clearance unless value is a valid grant, or a valid puzzle with a solution.
func (ks Keys) verify(value string, v Visitor, now time.Time, ttl time.Duration) Clearance {
	text, solution, hasSolution := strings.Cut(value, ".")
	t, ok := ParseToken(text)
	c := t.clearance()
	if !ok || hasSolution != (t[workAt] != 0) || !c.validAt(now, ttl) || !v.Clearable() {
		return Clearance{}
	}
	var n nonce
	key := ks.signer(&t, v)
	if key == nil || hasSolution && !(decodeHex(n[:], solution) && t.solvedBy(n)) {
		return Clearance{}
	}
	key.noteUse(c, ttl)
	return c
}

// Grant returns the cookie that gives the visitor the clearance c. secure says whether the visitor
// uses HTTPS.
func (ks Keys) Grant(v Visitor, c Clearance, ttl time.Duration, secure bool) *http.Cookie {
	t := ks.sign(v, c, ttl, 0)
	cookie := &http.Cookie{
		Name: GrantCookie, Value: hex.EncodeToString(t[:]), Path: "/", MaxAge: int(ttl / time.Second),
		HttpOnly: true, Secure: secure, SameSite: http.SameSiteLaxMode,
	}
	if secure {
		cookie.Name = securePrefix + GrantCookie
	}
	return cookie
}
