// Package page renders the HTML that a browser gets in place of a refusal: the challenge, and the
// refusal pages.
//
// No page contains anything from the request, so nothing needs escaping. A page is a constant text
// around a short token, which its script reads. The token describes the page completely, so a proxy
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
	Later                 // does nothing, because the wait is long or endless
	Form                  // does nothing, because a reload would submit a form again
	kinds
)

func (k Kind) String() string { return [kinds]string{"challenge", "retry", "later", "form"}[k] }

// Page describes one response.
type Page struct {
	Kind Kind
	// Seconds is the lifetime of the cookie for a challenge. For a refusal it is the Retry-After, or 0
	// if waiting does not help.
	Seconds int64
	Puzzle  clearance.Token // only for a challenge
}

// retryMax is the longest Retry-After, in seconds, for which a page reloads by itself.
const retryMax = int64(10 * time.Minute / time.Second)

// Refusal returns the refusal page for a request. retryAfter is as in [Page].
func Refusal(method string, retryAfter int64) Page {
	switch {
	case method != "GET" && method != "HEAD":
		return Page{Kind: Form, Seconds: retryAfter}
	case retryAfter == 0 || retryAfter > retryMax:
		return Page{Kind: Later, Seconds: retryAfter}
	}
	return Page{Kind: Retry, Seconds: retryAfter}
}

// AppendToken appends the page's description, such as retry.5 or challenge.PUZZLE.3600.
func (p *Page) AppendToken(dst []byte) []byte {
	if dst = append(append(dst, p.Kind.String()...), '.'); p.Kind == Challenge {
		dst = append(hex.AppendEncode(dst, p.Puzzle[:]), '.')
	}
	return strconv.AppendInt(dst, p.Seconds, 10)
}

// Parse reads the result of AppendToken.
func Parse(token string) (p Page, ok bool) {
	name, rest, _ := strings.Cut(token, ".")
	for p.Kind < kinds && p.Kind.String() != name {
		p.Kind++
	}
	if ok = p.Kind < kinds; p.Kind == Challenge {
		var puzzle string
		puzzle, rest, _ = strings.Cut(rest, ".")
		p.Puzzle, ok = clearance.ParsePuzzle(puzzle)
	}
	seconds, err := strconv.ParseUint(rest, 10, 63)
	p.Seconds = int64(seconds)
	return p, ok && err == nil
}
