package answer

import (
	"net/http"
	"strconv"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/internal/base/money"
)

// setter sets headers whose value slices share one allocation.
type setter struct {
	header http.Header
	values []string
}

// The usual numbers of headers.
const quotaFields, denialFields, documentFields = 2, 3, 3

func newSetter(h http.Header, fields int) setter { return setter{h, make([]string, 0, fields)} }

func (s *setter) set(name, value string) {
	values := append(s.values, value)
	s.header[name], s.values = values[:1:1], values[1:]
}

// Tell sets the rate limit headers for b, the most restrictive limit of a request. If waiting
// cannot help, it sets only the header that states the limit. Header names are in canonical form.
func (c *Class) Tell(h http.Header, f Fields, b enforce.Binding) {
	if f != Off {
		c.tell(new(newSetter(h, quotaFields)), f, &b)
	}
}

func (c *Class) tell(h *setter, f Fields, b *enforce.Binding) {
	switch f {
	case Off:
	case Draft03:
		triple(h, "Ratelimit-Limit", "Ratelimit-Remaining", "Ratelimit-Reset", b)
	case X:
		triple(h, "X-Ratelimit-Limit", "X-Ratelimit-Remaining", "X-Ratelimit-Reset", b)
	default:
		var buf [256]byte
		policy := c.AppendPolicy(buf[:0], b)
		both := string(c.AppendState(policy, b)) // one allocation for both header values
		h.set("Ratelimit-Policy", both[:len(policy)])
		if !b.Cause.Final() {
			h.set("Ratelimit", both[len(policy):])
		}
	}
}

func triple(h *setter, limit, remaining, reset string, b *enforce.Binding) {
	h.set(limit, strconv.FormatInt(quotaOf(b), 10))
	if !b.Cause.Final() {
		h.set(remaining, strconv.FormatInt(remainingOf(b), 10))
		h.set(reset, strconv.FormatInt(Seconds(b.Reset), 10))
	}
}

// quotaOf returns the amount of a limit. The headers allow only integers, so dollars are converted
// to cents.
func quotaOf(b *enforce.Binding) int64 {
	if b.Unit == money.Unit {
		return (b.Quota + money.Cent - 1) / money.Cent
	}
	return b.Quota
}

func remainingOf(b *enforce.Binding) int64 {
	if b.Unit == money.Unit {
		return b.Remaining / money.Cent
	}
	return b.Remaining
}

// AppendPolicy appends the limit's item of RateLimit-Policy.
func (c *Class) AppendPolicy(dst []byte, b *enforce.Binding) []byte {
	dst = appendInteger(c.appendItem(dst, b), ";q=", quotaOf(b))
	switch b.Unit {
	case "", "requests": // the draft's default
	case money.Unit:
		dst = append(dst, `;qu="USD-cents"`...)
	case binding.ConcurrentUnit:
		return append(dst, `;qu="`+binding.ConcurrentUnit+`"`...)
	case "bytes":
		dst = append(dst, `;qu="content-bytes"`...)
	default:
		dst = append(appendWord(append(dst, `;qu="`...), b.Unit), '"')
	}
	return appendInteger(dst, ";w=", int64(b.Window/time.Second))
}

// AppendState appends the limit's item of RateLimit.
func (c *Class) AppendState(dst []byte, b *enforce.Binding) []byte {
	return appendInteger(appendInteger(c.appendItem(dst, b), ";r=", remainingOf(b)), ";t=", Seconds(b.Reset))
}

func (c *Class) appendItem(dst []byte, b *enforce.Binding) []byte {
	return append(AppendName(dst, c.policy[:len(c.policy)-1], b), '"')
}

// AppendName appends the policy name of the limit b: class, which has the form BUDGET/CLASS,
// followed by a slash and b.Name if b has a name.
func AppendName(dst []byte, class string, b *enforce.Binding) []byte {
	dst = append(dst, class...)
	if b.Name != "" {
		dst = appendWord(append(dst, '/'), b.Name)
	}
	return dst
}

// integerMax is the largest integer of a structured field (RFC 9651, 3.3.1). A parser drops the
// whole field for a larger one.
const integerMax = 999_999_999_999_999

func appendInteger(dst []byte, key string, n int64) []byte {
	return strconv.AppendInt(append(dst, key...), min(n, integerMax), 10)
}

// appendWord appends word, dropping characters that would need escaping in a header or in JSON.
func appendWord(dst []byte, word string) []byte {
	for _, c := range []byte(word) {
		if c >= 0x20 && c < 0x7f && c != '"' && c != '\\' {
			dst = append(dst, c)
		}
	}
	return dst
}
