// Package page renders the HTML that a browser gets in place of a refusal: the challenge, and the
// refusal pages. It also renders the script with which an application clears its visitor.
//
// No page contains anything from the request, so nothing needs escaping. A page is a constant text
// around the wait and a short token, which its script reads. The token describes the page completely, so a proxy
// that cannot pass on the body of a forward-auth response can fetch the page with it.
//
// A [Set] is immutable, and safe for concurrent use.
package page

import (
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/edge/clearance"
)

// Kind selects one of the pages.
type Kind uint8

// The kinds of pages.
const (
	Challenge Kind = iota // solves a puzzle and reloads
	Retry                 // reloads after a wait
	Later                 // does nothing, because the wait is long
	Form                  // does nothing, because a reload would submit a form again
	Resend                // is Form, but solves a puzzle, so that the form passes when the visitor sends it again
	Never                 // does nothing, because no wait helps
	kinds
)

func (k Kind) String() string {
	return [kinds]string{"challenge", "retry", "later", "form", "resend", "never"}[k]
}

func (k Kind) hasPuzzle() bool { return k == Challenge || k == Resend }

// Page describes one response.
type Page struct {
	Kind    Kind
	Visitor bool // the limit is the visitor's own, and not one that the site's visitors share
	// Seconds is the lifetime of the cookie for a challenge. For a refusal it is the Retry-After, or 0
	// if waiting does not help.
	Seconds int64

	// The other fields are only for the kinds with a puzzle.
	Puzzle clearance.Token
	TTL    int64          // the lifetime of the cookie for Resend, in seconds
	Seal   clearance.Seal // zero unless the host has a site
	Labels uint8          // how many labels of the host precede the domain of its site
}

// retryMax is the longest Retry-After, in seconds, for which a page reloads by itself.
const retryMax = int64(10 * time.Minute / time.Second)

// Refusal returns the refusal page for a request. retryAfter is as in [Page].
func Refusal(method string, retryAfter int64) Page {
	switch {
	case retryAfter == 0:
		return Page{Kind: Never}
	case method != "GET" && method != "HEAD":
		return Page{Kind: Form, Seconds: retryAfter}
	case retryAfter > retryMax:
		return Page{Kind: Later, Seconds: retryAfter}
	}
	return Page{Kind: Retry, Seconds: retryAfter}
}

// WithPuzzle turns the refusal of a form into Resend, and reports whether it did. It does not if the
// wait is long, because the limit is then not one that a flood has exhausted.
func (p *Page) WithPuzzle(ttl int64) (changed bool) {
	if p.Kind != Form || p.Seconds > retryMax {
		return false
	}
	p.Kind = Resend
	p.TTL = ttl
	return true
}

// AppendToken appends the page's description, such as retry.5, visitor.later.3600, challenge.PUZZLE.3600 or
// resend.5.PUZZLE.3600. For a site, .SEAL.LABELS follows a puzzle's lifetime.
func (p *Page) AppendToken(dst []byte) []byte {
	if p.Visitor {
		dst = append(dst, "visitor."...)
	}
	dst = append(dst, p.Kind.String()...)
	ttl := p.Seconds
	if p.Kind != Challenge {
		dst = strconv.AppendInt(append(dst, '.'), p.Seconds, 10)
		ttl = p.TTL
	}
	if !p.Kind.hasPuzzle() {
		return dst
	}
	dst = hex.AppendEncode(append(dst, '.'), p.Puzzle[:])
	dst = strconv.AppendInt(append(dst, '.'), ttl, 10)
	if p.Seal != (clearance.Seal{}) {
		dst = hex.AppendEncode(append(dst, '.'), p.Seal[:])
		dst = strconv.AppendInt(append(dst, '.'), int64(p.Labels), 10)
	}
	return dst
}

// Parse reads the result of AppendToken, and accepts no other spelling.
func Parse(token string) (p Page, ok bool) {
	rest := strings.TrimPrefix(token, "visitor.")
	p.Visitor = rest != token
	next := func() (field string) {
		field, rest, _ = strings.Cut(rest, ".")
		return field
	}
	number := func() int64 {
		n, _ := strconv.ParseUint(next(), 10, 63)
		return int64(n)
	}
	for name := next(); p.Kind.String() != name; {
		if p.Kind++; p.Kind == kinds {
			return Page{}, false
		}
	}
	ttl := &p.Seconds
	if p.Kind != Challenge {
		p.Seconds = number()
		ttl = &p.TTL
	}
	if p.Kind.hasPuzzle() {
		if p.Puzzle, ok = clearance.ParsePuzzle(next()); !ok {
			return Page{}, false
		}
		*ttl = number()
		p.Seal, _ = clearance.ParseSeal(next())
		p.Labels = uint8(number())
	}
	return p, string(p.AppendToken(make([]byte, 0, TokenBytes))) == token // this finds the errors that are ignored above
}

// TokenBytes is enough for the token of any page that a node sends.
const TokenBytes = 168
