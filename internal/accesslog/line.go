package accesslog

import (
	"net/netip"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Decision is a frontend's admission decision for a request.
type Decision string

// The admission decisions.
const (
	Admitted Decision = "admitted"
	Refused  Decision = "refused"
	Shadowed Decision = "shadow" // admitted, but would have been refused without shadow mode
)

// Causes of refusals that do not come from a budget's limit.
const (
	NoRule       = "no-rule"
	Isolation    = "isolation"
	Busy         = "busy"
	BadRequest   = "bad-request"
	RateLimit    = "ratelimit"
	Unauthorized = "unauthorized"
)

// Entry describes one request. Fields with a zero value are omitted from the log line.
type Entry struct {
	Time               time.Time     // when the request ended
	Took, Waited       time.Duration // the total duration, and the time spent in the wait queue
	Listener, Frontend string

	Client                     netip.Addr
	Method, Host, Path, Domain string // Path excludes the query, which may contain a secret token
	UserAgent                  string
	Traceparent                string // as the client sent it

	Decision      Decision
	Cause, Detail string
	Challenged    bool // the refusal was a challenge
	Budget, Class string
	Tenant        string // the tenant's name
	Cost          int64

	KeyLimit           string // the most restrictive key limit; the other Key fields are ignored if this is empty
	KeyID              uint64 // the hash of the key
	KeyRemaining       int64
	Key                string        // the key's text, unless it is secret or already in another field
	KeyAmount          policy.Amount // the limit amount that KeyRemaining refers to
	KeyUnit            string
	KeyBlocked         bool
	KeySource, KeyPlan string // where KeyAmount is configured
	KeyClass           string // the request's class in a key limit with classes; a summary has it without KeyLimit

	Backend string
	Status  int
	Bytes   int64 // size of the response body
	Cut     bool  // the response was aborted

	Omitted int64 // set only in a summary: the number of such requests that have no line
}

// Maximum lengths of logged strings, so that a client cannot fill the disk with a few requests.
// Longer strings are truncated with an ellipsis.
const (
	pathMax = 1024
	textMax = 256
)

func (e *Entry) appendLine(b []byte, cfg *Config) []byte {
	b = appendTime(append(b, `{"time":"`...), e.Time)
	b = text(b, `,"node":"`, cfg.Node)
	b = text(b, `,"listener":"`, e.Listener)
	b = text(b, `,"door":"`, e.Frontend)
	if e.Client.IsValid() {
		b = append(e.Client.WithZone("").AppendTo(append(b, `,"client":"`...)), '"')
	}
	b = text(b, `,"method":"`, e.Method)
	b = text(b, `,"host":"`, e.Host)
	b = textUpTo(b, `,"path":"`, e.Path, pathMax)
	b = text(b, `,"domain":"`, e.Domain)
	b = number(b, `,"status":`, int64(e.Status))
	b = text(b, `,"decision":"`, string(e.Decision))
	b = text(b, `,"cause":"`, e.Cause)
	if e.Challenged {
		b = append(b, `,"challenged":true`...)
	}
	b = number(b, `,"omitted":`, e.Omitted)
	b = text(b, `,"detail":"`, e.Detail)
	b = text(b, `,"budget":"`, e.Budget)
	b = text(b, `,"class":"`, e.Class)
	if e.Tenant != "" {
		b = append(appendHex(append(b, `,"tenant_id":"`...), cfg.TenantID(e.Tenant), 16), '"')
	}
	if cfg.Names {
		b = text(b, `,"tenant":"`, e.Tenant)
	}
	b = number(b, `,"cost":`, e.Cost)
	if e.KeyLimit != "" {
		b = e.appendKey(b)
	} else if e.Omitted > 0 {
		b = text(b, `,"key_class":"`, e.KeyClass)
	}
	b = text(b, `,"backend":"`, e.Backend)
	b = number(b, `,"bytes":`, e.Bytes)
	if e.Cut {
		b = append(b, `,"cut":true`...)
	}
	b = number(b, `,"waited_ms":`, e.Waited.Milliseconds())
	if micros := e.Took.Microseconds(); micros > 0 {
		b = appendThousandths(strconv.AppendInt(append(b, `,"duration_ms":`...), micros/1000, 10), int(micros%1000))
	}
	if trace, span := parseTraceparent(e.Traceparent); trace != "" {
		b = append(append(b, `,"trace_id":"`...), trace...)
		b = append(append(append(b, `","span_id":"`...), span...), '"')
	}
	b = text(b, `,"user_agent":"`, e.UserAgent)
	return append(b, "}\n"...)
}

func (e *Entry) appendKey(b []byte) []byte {
	b = appendHex(append(text(b, `,"key_limit":"`, e.KeyLimit), `,"key_id":"`...), e.KeyID, 16)
	b = strconv.AppendInt(append(b, `","key_remaining":`...), e.KeyRemaining, 10)
	b = text(b, `,"key_fingerprint":"`, policy.Fingerprint(e.KeyLimit, e.KeyID))
	b = text(b, `,"key":"`, e.Key)
	if e.KeyBlocked {
		b = text(b, `,"key_amount":"`, "blocked")
	} else if e.KeyAmount.Units > 0 {
		b = text(b, `,"key_amount":"`, e.KeyAmount.Format(e.KeyUnit))
	}
	b = text(b, `,"key_class":"`, e.KeyClass)
	b = text(b, `,"key_source":"`, e.KeySource)
	return text(b, `,"key_plan":"`, e.KeyPlan)
}

// appendTime appends an RFC 3339 timestamp with milliseconds, and the closing quote. It formats the
// milliseconds by hand, because the time package is fast only for its standard layouts, and none of
// those has a fraction of fixed width.
func appendTime(b []byte, t time.Time) []byte {
	b = t.UTC().AppendFormat(b, time.RFC3339)
	return append(appendThousandths(b[:len(b)-len("Z")], t.Nanosecond()/1e6), `Z"`...)
}

func appendThousandths(b []byte, n int) []byte {
	return append(b, '.', byte('0'+n/100), byte('0'+n/10%10), byte('0'+n%10))
}

const hexDigits = "0123456789abcdef"

func appendHex(b []byte, n uint64, digits int) []byte {
	for i := digits - 1; i >= 0; i-- {
		b = append(b, hexDigits[n>>(4*i)&15])
	}
	return b
}

func number(b []byte, key string, n int64) []byte {
	if n == 0 {
		return b
	}
	return strconv.AppendInt(append(b, key...), n, 10)
}

func text(b []byte, key, s string) []byte { return textUpTo(b, key, s, textMax) }

// textUpTo appends key, which must end with an opening quote, and then s as a JSON string,
// truncated to maxLen bytes. Beyond what JSON requires, it escapes all characters that a terminal
// would not display literally.
func textUpTo(b []byte, key, s string, maxLen int) []byte {
	if s == "" {
		return b
	}
	b = append(b, key...)
	i, copied := 0, 0
	for end := min(len(s), maxLen); i < end; {
		if i += plainPrefix(s[i:end]); i == end {
			break
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		b = appendRune(append(b, s[copied:i]...), r)
		i += size
		copied = i
	}
	b = append(b, s[copied:i]...)
	if i < len(s) {
		b = append(b, "…"...)
	}
	return append(b, '"')
}

// plainPrefix returns how many bytes at the front of s need no escape.
func plainPrefix(s string) int {
	for i := range len(s) {
		if c := s[i]; c-' ' > '~'-' ' || c == '"' || c == '\\' { // for control characters, the unsigned subtraction wraps around
			return i
		}
	}
	return len(s)
}

func appendRune(b []byte, r rune) []byte {
	high, low := utf16.EncodeRune(r)
	switch {
	case r == '"' || r == '\\':
		return append(b, '\\', byte(r))
	case unicode.IsPrint(r):
		return utf8.AppendRune(b, r)
	case r > 0xffff:
		return appendEscape(appendEscape(b, high), low)
	}
	return appendEscape(b, r)
}

func appendEscape(b []byte, r rune) []byte { return appendHex(append(b, `\u`...), uint64(r), 4) }

// parseTraceparent returns the trace ID and parent span ID, or empty strings if the header is
// invalid (W3C Trace Context, 3.2). Later versions of the header may append fields.
func parseTraceparent(s string) (trace, span string) {
	const length = len("00-") + 32 + len("-") + 16 + len("-01")
	if len(s) < length || s[2] != '-' || s[35] != '-' || s[52] != '-' {
		return "", ""
	}
	version := s[:2]
	trace = s[3:35]
	span = s[36:52]
	flags := s[53:length]
	hasMore := len(s) > length
	switch {
	case version == "ff": // the standard forbids this version
		return "", ""
	case hasMore && version == "00": // only later versions may append fields
		return "", ""
	case hasMore && s[length] != '-': // an appended field begins with a dash
		return "", ""
	case !isHex(version) || !isHex(flags) || !isID(trace) || !isID(span):
		return "", ""
	}
	return trace, span
}

func isID(s string) bool { return isHex(s) && strings.TrimLeft(s, "0") != "" }

func isHex(s string) bool {
	for i := range len(s) {
		c := s[i]
		isDigit := '0' <= c && c <= '9'
		isLowerHexLetter := 'a' <= c && c <= 'f'
		if !isDigit && !isLowerHexLetter {
			return false
		}
	}
	return true
}
