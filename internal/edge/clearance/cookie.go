package clearance

import (
	"encoding/hex"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/forwarding"
)

// A script can replace neither an HttpOnly cookie, nor a Secure one from a page without TLS. So a
// grant, a solution, and their forms for HTTPS have four different names. Otherwise a cookie from the
// visitor's previous network could keep the challenge page from storing a new one. The names of a site's
// cookies also end in _ and the site's tag.
const (
	GrantCookie = namePrefix + "clearance"
	ProofCookie = namePrefix + "proof"

	namePrefix = "subak_"
	// The prefixes for HTTPS. hostPrefix also keeps other subdomains from setting the cookie.
	hostPrefix, sitePrefix = "__Host-", "__Secure-"

	// cookiesMax bounds the work for one request. A browser has at most one cookie of each name.
	cookiesMax = 4

	// copyHeader is where a cache in front of the node saves a request's Cookie header, before it removes the
	// clearances so that they do not prevent hits. Anyone may send it, because clearances are signed.
	copyHeader = forwarding.CacheCookie
)

// CookieLines returns the lines of a request's headers in which to look for clearances.
func CookieLines(h http.Header) []string {
	if saved := h[copyHeader]; saved != nil {
		return saved
	}
	return h["Cookie"]
}

// Check returns the newest valid clearance among the host's own cookies in a request's Cookie headers.
// presented reports whether there is any such cookie.
func (ks Keys) Check(lines []string, v Visitor, now time.Time, ttl time.Duration) (newest Clearance, presented bool) {
	return ks.CheckSite(lines, v, Site{}, now, ttl)
}

// CheckSite is Check for the cookies of the host's site. With the zero Site, it is Check.
func (ks Keys) CheckSite(lines []string, v Visitor, site Site, now time.Time, ttl time.Duration) (newest Clearance, presented bool) {
	wanted := make([]byte, 0, 2*tagBytes)
	if site.Line != "" {
		tag := site.tag()
		wanted = hex.AppendEncode(wanted, tag[:])
	}
	found := 0
	for _, line := range lines {
		for line != "" && found < cookiesMax {
			var pair string
			pair, line, _ = strings.Cut(line, ";")
			tag, value, ours := parseCookie(pair)
			if !ours || tag != string(wanted) {
				continue
			}
			found++
			if c := ks.verify(value, v, site, now, ttl); c.ID != 0 && c.Issued >= newest.Issued {
				newest = c
			}
		}
	}
	return newest, found > 0
}

// parseCookie reads NAME=VALUE. tag is empty for a host's own cookie.
func parseCookie(pair string) (tag, value string, ours bool) {
	name, value, hasValue := strings.Cut(strings.TrimLeft(pair, " \t"), "=")
	name = strings.TrimPrefix(strings.TrimPrefix(name, hostPrefix), sitePrefix)
	suffix, ours := strings.CutPrefix(name, GrantCookie)
	if !ours {
		suffix, ours = strings.CutPrefix(name, ProofCookie)
	}
	tag, tagged := strings.CutPrefix(suffix, "_")
	isHostCookie := suffix == ""
	isSiteCookie := tagged && len(tag) == 2*tagBytes // the tag is in hexadecimal
	hasOurName := ours && (isHostCookie || isSiteCookie)
	return tag, value, hasOurName && hasValue
}

// verify returns the zero Clearance unless value is a valid grant, or a valid puzzle with a solution.
// For a site, value must begin with the seal.
func (ks Keys) verify(value string, v Visitor, site Site, now time.Time, ttl time.Duration) Clearance {
	var seal Seal
	if site.Line != "" {
		var text string
		if text, value, _ = strings.Cut(value, "."); !decodeHex(seal[:], text) {
			return Clearance{}
		}
	}
	text, solution, hasSolution := strings.Cut(value, ".")
	t, ok := ParseToken(text)
	c := t.clearance()
	if !ok || hasSolution != (t[workAt] != 0) || !c.validAt(now, ttl) || !v.Clearable() {
		return Clearance{}
	}
	key := ks.signer(&t, v, site, &seal)
	if key == nil {
		return Clearance{}
	}
	if hasSolution {
		var n nonce
		if !decodeHex(n[:], solution) || !t.solvedBy(n) {
			return Clearance{}
		}
	}
	key.noteUse(c, ttl)
	return c
}

// MayContain is a quick test of a request's Cookie headers. It is false only if they have no clearance.
func MayContain(lines []string) bool {
	return slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, namePrefix) })
}

// RemoveCookies removes all clearances from a request's headers, valid or not. Other cookies keep their
// order and spelling.
func RemoveCookies(h http.Header) {
	delete(h, copyHeader)
	lines := h["Cookie"]
	if !MayContain(lines) {
		return
	}
	var kept []string
	for _, line := range lines {
		pairs := slices.DeleteFunc(strings.Split(line, ";"), func(pair string) bool {
			_, _, ours := parseCookie(pair)
			return ours
		})
		if rest := strings.Trim(strings.Join(pairs, ";"), " \t;"); rest != "" {
			kept = append(kept, rest)
		}
	}
	h["Cookie"] = kept
	if kept == nil {
		delete(h, "Cookie")
	}
}

// Grant returns the cookie that gives the visitor the clearance c. secure says whether the visitor
// uses HTTPS.
func (ks Keys) Grant(v Visitor, c Clearance, ttl time.Duration, secure bool) *http.Cookie {
	t := ks.sign(v, c, ttl, 0)
	return newCookie(hostPrefix, GrantCookie, hex.EncodeToString(t[:]), ttl, secure)
}

// GrantSite is Grant for all hosts of the visitor's site.
func (ks Keys) GrantSite(v Visitor, site Site, c Clearance, ttl time.Duration, secure bool) *http.Cookie {
	t := ks.sign(v, c, ttl, 0)
	seal := ks.Seal(t, v.Client, site)
	name := GrantCookie + "_" + hex.EncodeToString(seal[:tagBytes])
	cookie := newCookie(sitePrefix, name, hex.EncodeToString(seal[:])+"."+hex.EncodeToString(t[:]), ttl, secure)
	cookie.Domain = site.Domain
	return cookie
}

// newCookie returns a cookie that a browser also sends when another site returns the visitor with a POST.
// That is safe, because a clearance grants no access. Browsers allow it only over HTTPS.
func newCookie(securePrefix, name, value string, ttl time.Duration, secure bool) *http.Cookie {
	cookie := &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: int(ttl / time.Second), HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if secure {
		cookie.Name = securePrefix + name
		cookie.Secure = true
		cookie.SameSite = http.SameSiteNoneMode
	}
	return cookie
}
