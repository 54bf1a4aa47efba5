// Package answer writes HTTP refusals and quota headers. The doors share it, so that
// clients get the same response from each.
//
// To add a header to every refusal, change [Class.Deny]. The quota headers are written by
// Class.fields, in the format that [Fields] selects. Envoy's door encodes the same headers
// as protobuf, in enforce/envoy/respond.go.
//
// # Model
//
// A refusal is status 429, Retry-After in whole seconds, the quota fields that were chosen,
// and a problem document (RFC 9457) of the RateLimit draft's type quota-exceeded. The
// constant parts are rendered once, by [NewClass]. A gRPC call gets the same as a gRPC
// status.
//
// # Units
//
// Fields are in whole units and whole seconds, as the drafts want it: counts rounded down,
// times rounded up and at least one second, because a client told "0" comes back at once. A
// client that spreads what remains over the time until the reset never goes faster than the
// policy: see [Reset].
//
// # Concurrency
//
// A Class is immutable. Nothing here reads a clock or keeps anything.
package answer

import (
	"encoding/json"
	"fmt"
	"math/bits"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce"
)

// Fields selects the quota fields of answers.
type Fields uint8

// The choices.
const (
	IETF    Fields = iota // RateLimit and RateLimit-Policy lists
	Draft03               // RateLimit-Limit, -Remaining, -Reset
	X                     // X-RateLimit-Limit, -Remaining, -Reset
	Off
)

// QuotaExceeded is the registered problem type of the RateLimit draft.
const QuotaExceeded = "https://iana.org/assignments/http-problem-types#quota-exceeded"

// Class answers for one class of a budget.
type Class struct {
	policy  string // its name as a structured string, quotes included
	refusal body
	never   body // where no wait would help
}

// NewClass renders the constant parts of a class's responses.
func NewClass(budget, class string) *Class { return Plain.NewClass(budget, class) }

// Style selects the members of problem documents.
type Style uint8

// The styles.
const (
	Plain Style = iota
	// WithError repeats the detail as error.message, the only member that OpenAI's SDKs read.
	WithError
)

// NewClass is [NewClass] in this style.
func (s Style) NewClass(budget, class string) *Class {
	refusal := func(detail string) body {
		return s.render(map[string]any{
			"type":              QuotaExceeded,
			"title":             "Request cannot be satisfied as assigned quota has been exceeded",
			"status":            http.StatusTooManyRequests,
			"detail":            detail,
			"violated-policies": []string{budget + "/" + class},
			"budget":            budget,
			"class":             class,
		})
	}
	return &Class{
		policy:  quote(budget + "/" + class),
		refusal: refusal(fmt.Sprintf("budget %q has no capacity left for class %q at this node", budget, class)),
		never:   refusal(fmt.Sprintf("this request costs more than the burst of class %q in budget %q at this node: waiting does not help", class, budget)),
	}
}

// Policy returns the name of the class's policy in the RateLimit fields, quoted.
func (c *Class) Policy() string { return c.policy }

// Document returns the problem document of a refusal. It is not to be changed.
func (c *Class) Document() []byte { return c.refusal.json }

// Refusal describes one refused request.
type Refusal struct {
	// Wait is the time until the request could pass. Jitter, in whole seconds, is added so
	// that refused clients do not return together.
	Wait, Jitter time.Duration
	// Never means that waiting cannot help (see [Never]), so no Retry-After is sent.
	Never  bool
	Quota  enforce.Quota // not read where Fields is Off
	Fields Fields
	// Request may be nil. If it is a gRPC call, it gets a gRPC status.
	Request *http.Request
}

// Never reports whether a request that is refused for this reason would be refused
// after any wait.
func Never(r enforce.Reason) bool {
	return r == enforce.CostOverBurst || r == enforce.BadCost || r == enforce.UnknownClass
}

// Refuse writes a whole refusal. Fields that are set already are sent too.
func (c *Class) Refuse(w http.ResponseWriter, r Refusal) {
	c.Deny(w.Header(), r)
	doc := &c.refusal
	if r.Never {
		doc = &c.never
	}
	kind, isCall := isGRPC(r.Request)
	if !isCall {
		doc.write(w, http.StatusTooManyRequests)
		return
	}
	w.Header().Set(PushbackField, Pushback(r.Never, r.Wait+r.Jitter))
	endCall(w, kind, grpcResourceExhausted, doc.detail)
}

// Deny sets the headers of a refusal, without status and body.
func (c *Class) Deny(h http.Header, r Refusal) {
	if r.Never {
		c.limit(h, r.Fields, &r.Quota)
		return
	}
	secs := Seconds(r.Wait)
	h["Retry-After"] = []string{strconv.FormatInt(secs+int64(r.Jitter/time.Second), 10)}
	c.fields(h, r.Fields, &r.Quota, 0, secs) // report 0 remaining, even if a cheaper request could pass
}

// Admit writes the quota fields of a request that passes.
func (c *Class) Admit(h http.Header, f Fields, q enforce.Quota) {
	c.fields(h, f, &q, q.Tokens, Reset(q))
}

// limit writes only the quota field that states the limit.
func (c *Class) limit(h http.Header, f Fields, q *enforce.Quota) {
	switch f {
	case Off:
	case Draft03:
		h["Ratelimit-Limit"] = []string{strconv.FormatInt(q.Cap, 10)}
	case X:
		h["X-Ratelimit-Limit"] = []string{strconv.FormatInt(q.Cap, 10)}
	default:
		h["Ratelimit-Policy"] = []string{fmt.Sprintf("%s;q=%d;w=%d", c.policy, q.Cap, Window(*q))}
	}
}

// fields writes the quota fields. The keys are in canonical form.
func (c *Class) fields(h http.Header, f Fields, q *enforce.Quota, left, reset int64) {
	switch f {
	case Off:
	case Draft03:
		triple(h, "Ratelimit-Limit", "Ratelimit-Remaining", "Ratelimit-Reset", q.Cap, left, reset)
	case X:
		triple(h, "X-Ratelimit-Limit", "X-Ratelimit-Remaining", "X-Ratelimit-Reset", q.Cap, left, reset)
	default:
		var buf [192]byte
		b := append(append(buf[:0], c.policy...), ";q="...)
		b = append(strconv.AppendInt(b, q.Cap, 10), ";w="...)
		b = strconv.AppendInt(b, Window(*q), 10)
		n := len(b)
		b = append(append(b, c.policy...), ";r="...)
		b = append(strconv.AppendInt(b, left, 10), ";t="...)
		both := string(strconv.AppendInt(b, reset, 10)) // one string for two values
		v := []string{both[:n], both[n:]}
		h["Ratelimit-Policy"], h["Ratelimit"] = v[:1:1], v[1:]
	}
}

func triple(h http.Header, limit, remaining, reset string, l, r, t int64) {
	h[limit] = []string{strconv.FormatInt(l, 10)}
	h[remaining] = []string{strconv.FormatInt(r, 10)}
	h[reset] = []string{strconv.FormatInt(t, 10)}
}

// Window returns the seconds that an empty bucket takes to fill: w of RateLimit-Policy.
func Window(q enforce.Quota) int64 {
	if q.Rate <= 0 {
		return 1
	}
	micro := q.Cap * 1_000_000
	return max(1, (micro-1)/int64(q.Rate)+1)
}

// Reset returns the seconds after which an admitted client may count on its quota
// again: t of RateLimit, where r is q.Tokens. That is when the bucket is full, but no
// less than the time in which the class earns what is in it: a client that spreads r
// over t must not go faster than q in w.
func Reset(q enforce.Quota) int64 {
	t := Seconds(q.Full)
	if q.Tokens <= 0 || q.Cap <= 0 {
		return t
	}
	hi, lo := bits.Mul64(uint64(min(q.Tokens, q.Cap)), uint64(Window(q)))
	spread, rest := bits.Div64(hi, lo, uint64(q.Cap)) // at most the window
	if rest > 0 {
		spread++
	}
	return max(t, int64(spread))
}

// Seconds rounds up to at least 1, because Retry-After: 0 invites a busy loop.
func Seconds(d time.Duration) int64 {
	return max(1, int64((d+time.Second-1)/time.Second))
}

// Problem answers with a generic problem document.
func Problem(w http.ResponseWriter, status int, detail string) { ProblemTo(w, nil, status, detail) }

// ProblemTo is like Problem, but a gRPC call gets a gRPC status, with any Retry-After
// already set as its pushback.
func ProblemTo(w http.ResponseWriter, r *http.Request, status int, detail string) {
	Plain.ProblemTo(w, r, status, detail)
}

// ProblemTo is [ProblemTo] in this style.
func (s Style) ProblemTo(w http.ResponseWriter, r *http.Request, status int, detail string) {
	kind, isCall := isGRPC(r)
	if !isCall {
		s.render(map[string]any{
			"type": "about:blank", "title": http.StatusText(status), "status": status, "detail": detail,
		}).write(w, status)
		return
	}
	if status == http.StatusRequestEntityTooLarge {
		w.Header().Set(PushbackField, Pushback(true, 0))
	}
	if secs, err := strconv.ParseInt(w.Header().Get("Retry-After"), 10, 32); err == nil {
		w.Header().Set(PushbackField, Pushback(false, time.Duration(secs)*time.Second))
	}
	endCall(w, kind, grpcCode(status), detail)
}

// body is a problem document with its length.
type body struct {
	json           []byte
	length, detail string
}

func (s Style) render(doc map[string]any) body {
	if s == WithError {
		kind := "api_error"
		if doc["status"] == http.StatusTooManyRequests {
			kind = "rate_limit_error"
		}
		doc["error"] = map[string]any{"type": kind, "message": doc["detail"]}
	}
	b, err := json.Marshal(doc)
	if err != nil {
		panic("answer: problem document: " + err.Error()) // strings and numbers only
	}
	return body{append(b, '\n'), strconv.Itoa(len(b) + 1), doc["detail"].(string)}
}

func (b body) write(w http.ResponseWriter, status int) {
	h := w.Header()
	h["Content-Type"] = []string{"application/problem+json"}
	h["Content-Length"] = []string{b.length}
	h["Cache-Control"] = []string{"no-store"}
	w.WriteHeader(status)
	_, _ = w.Write(b.json) // the client may be gone
}

// quote makes a structured-field string (RFC 9651, 3.3.3). Names are validated
// elsewhere; what cannot be in one is dropped.
func quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, c := range []byte(s) {
		if c == '"' || c == '\\' {
			b.WriteByte('\\')
		}
		if c >= 0x20 && c < 0x7f {
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}
