// Package answer writes the HTTP responses for refused requests, and the rate limit headers for all
// requests. All frontends use it, so that clients get the same response from each.
//
// Apart from [Fields], which package httplimit exposes, its API may change at any time.
//
// Every frontend passes in one [enforce.Binding], the limit to report. fields.go renders it as
// headers and document.go as a problem document. grpc.go and sdk.go adapt refusals to gRPC clients
// and to the SDKs of language models. The Envoy frontend uses the same text, encoded as protobuf.
// To add a header to every refusal, change [Class.Deny].
//
// # Model
//
// A refusal has status 429, Retry-After in whole seconds, the configured quota headers, and a
// problem document (RFC 9457) of the RateLimit draft's type quota-exceeded, or
// temporary-reduced-capacity if the node is at fault. It names the limit that refused. A gRPC call
// gets the same information as a gRPC status.
//
// # Units
//
// Headers are in whole units and whole seconds, as the drafts require. Counts are rounded down.
// Times are rounded up and are at least one second, because a client that reads "0" retries
// immediately. A client that spreads the remaining quota over the time until the reset never
// exceeds the policy's rate, except at the end of an allowance's day or month.
//
// # Concurrency
//
// A Class is immutable. The package reads no clock. Its only state is a cache of recent refusals
// (cache.go).
package answer

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// Fields selects the format of the rate limit headers in responses.
type Fields uint8

// The values of Fields.
const (
	IETF    Fields = iota // RateLimit and RateLimit-Policy lists
	Draft03               // RateLimit-Limit, -Remaining, -Reset
	X                     // X-RateLimit-Limit, -Remaining, -Reset
	Off                   // no headers, and no amount in a refusal
)

// QuotaExceeded is the registered problem type of the RateLimit draft.
const QuotaExceeded = "https://iana.org/assignments/http-problem-types#quota-exceeded"

// Class renders the responses for one class of a budget, or for one key limit.
type Class struct {
	policy string // its name as a structured string, quotes included
	style  Style
	// The quoted names of the budget and class, or of the key limit. plain is for plain-text
	// messages, and escaped for messages inside a JSON string.
	plain, escaped names
	// Pre-rendered JSON for the problem document. members holds the members that name the budget
	// and class, or the key limit. name is the policy name without its closing quote, so that a
	// suffix for the specific limit can be appended.
	members, name string
}

// NewClass returns the Class that writes responses for one class of a budget. It pre-renders their
// constant parts.
func NewClass(budget, class string) *Class { return Plain.NewClass(budget, class) }

// Style selects the members of problem documents.
type Style uint8

// The styles.
const (
	Plain Style = iota
	// WithError repeats the detail in the JSON members that the SDKs of language models read, and
	// adds headers that control their retries.
	WithError
)

// NewClass is like the package-level [NewClass], but the problem documents use style s.
func (s Style) NewClass(budget, class string) *Class {
	c := &Class{policy: quote(budget + "/" + class), style: s, plain: names{budget: strconv.Quote(budget), class: strconv.Quote(class)}}
	c.escaped = names{budget: escape(c.plain.budget), class: escape(c.plain.class)}
	c.members = `"budget":"` + escape(budget) + `","class":"` + escape(class) + `"`
	c.name = `"` + escape(budget+"/"+class)
	return c
}

// NewKeyLimit is like NewClass, for a key limit. The RateLimit headers use name as the policy name.
func (s Style) NewKeyLimit(name string) *Class {
	c := &Class{policy: quote(name), style: s, plain: names{keyLimit: strconv.Quote(name)}}
	c.escaped = names{keyLimit: escape(c.plain.keyLimit)}
	c.members, c.name = `"key_limit":"`+escape(name)+`"`, `"`+escape(name)
	return c
}

// Policy returns the name of the class's policy in the RateLimit fields, quoted.
func (c *Class) Policy() string { return c.policy }

// Refusal describes one refused request.
type Refusal struct {
	// Binding is the limit that refused. If it is set, Wait and Quota are not read.
	Binding enforce.Binding
	// Wait is the time until the request could pass. Jitter, in whole seconds, is added so
	// that refused clients do not return together.
	Wait, Jitter time.Duration
	// Never is set if no wait can help the request, for example because its cost exceeds the limit.
	// No Retry-After is then sent. That also applies if the field Binding reports such a refusal.
	Never  bool
	Quota  enforce.Quota // not read where Fields is Off
	Fields Fields
	// Request may be nil. If it is a gRPC call, it gets a gRPC status.
	Request *http.Request
	// SpentStatus, if not 0, replaces 429 where a client should give up instead of waiting.
	SpentStatus int
}

// binding returns the limit that refused the request. If waiting cannot help, the result has a
// permanent cause (Cause.Final is true).
func (r *Refusal) binding() enforce.Binding {
	b := r.Binding
	if !b.Exists() {
		b = binding.OfBucket(r.Quota.Rate, r.Quota.Cap)
		b.Reset, b.Cause = r.Wait, cause.Class
		if r.Never {
			b.Cause = cause.TooLarge
		}
	}
	if r.Never && !b.Cause.Final() {
		b.Cause = cause.UnknownClass
	}
	return b
}

// retryAfter returns the seconds of Retry-After.
func retryAfter(b *enforce.Binding, jitter time.Duration) int64 {
	return Seconds(b.Reset) + int64(jitter/time.Second)
}

// Never reports whether a request that is refused for this reason would be refused
// after any wait.
func Never(r enforce.Reason) bool {
	return r == enforce.CostOverBurst || r == enforce.BadCost || r == enforce.UnknownClass
}

// Refuse writes a complete refusal. Headers that are already set on w are sent too.
func (c *Class) Refuse(w http.ResponseWriter, r Refusal) {
	b := r.binding()
	if r.Fields == Off {
		b.Quota = binding.Withheld
	}
	if kind, isCall := isGRPC(r.Request); isCall {
		c.Deny(w.Header(), r)
		w.Header().Set(PushbackField, Pushback(b.Cause.Final(), b.Reset+r.Jitter))
		endCall(w, kind, grpcResourceExhausted, c.Detail(b, r.Jitter))
		return
	}
	content := refusalContent{c, b, r.Jitter, r.Fields, r.status(&b)}
	content.send(w)
}

// Deny sets the headers of a refusal, without status and body.
func (c *Class) Deny(h http.Header, r Refusal) {
	b := r.binding()
	c.deny(new(newSetter(h, denialFields)), r.Fields, &b, r.Jitter)
}

func (c *Class) deny(h *setter, f Fields, b *enforce.Binding, jitter time.Duration) {
	if !b.Cause.Final() {
		h.set("Retry-After", strconv.FormatInt(retryAfter(b, jitter), 10))
	}
	if c.style == WithError {
		addSDKHeaders(h.header, b, jitter)
	}
	c.tell(h, f, b)
}

// Seconds returns d in whole seconds, rounded up. The minimum is 1, because Retry-After: 0 invites
// a busy loop.
func Seconds(d time.Duration) int64 {
	return max(1, int64((d-1)/time.Second)+1)
}

// ProblemTo is like Problem, but a gRPC call gets a gRPC status. If Retry-After is already set on
// w, its value is also sent as the gRPC retry pushback.
func ProblemTo(w http.ResponseWriter, r *http.Request, status int, detail string) {
	Plain.ProblemTo(w, r, status, detail)
}

// ProblemTo is like the package-level [ProblemTo], but the problem document uses style s.
func (s Style) ProblemTo(w http.ResponseWriter, r *http.Request, status int, detail string) {
	kind, isCall := isGRPC(r)
	if !isCall {
		writeDocument(w, new(newSetter(w.Header(), documentFields)), status, s.render(map[string]any{
			"type": "about:blank", "title": http.StatusText(status), "status": status, "detail": detail,
		}))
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

func (s Style) render(doc map[string]any) []byte {
	if s == WithError {
		kind := "api_error"
		switch doc["status"] {
		case http.StatusTooManyRequests:
			kind = "rate_limit_error"
		case http.StatusUnauthorized:
			kind = "authentication_error"
		}
		doc["message"], doc["error"] = doc["detail"], map[string]any{"type": kind, "message": doc["detail"]}
	}
	b, err := json.Marshal(doc)
	if err != nil {
		panic("answer: problem document: " + err.Error()) // unreachable: doc holds only strings and numbers
	}
	return append(b, '\n')
}

func writeDocument(w http.ResponseWriter, h *setter, status int, doc []byte) {
	h.set("Content-Type", "application/problem+json")
	h.set("Content-Length", strconv.Itoa(len(doc)))
	h.set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(doc) // the client may be gone
}

// quote returns s as a structured-field string (RFC 9651, 3.3.3), dropping characters that such a
// string cannot contain. Names are validated elsewhere.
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
