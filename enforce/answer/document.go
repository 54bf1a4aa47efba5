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
	"github.com/subak-io/subak/internal/base/money"
)

// names holds the quoted names of a budget and a class, or of a key limit.
type names struct{ budget, class, keyLimit string }

// escape returns text escaped for use inside a JSON string.
func escape(text string) string {
	b, _ := json.Marshal(text) // cannot fail for a string
	return string(b[1 : len(b)-1])
}

// AppendDocument appends the problem document of a refusal. Its member retry_after equals the
// Retry-After header, including jitter.
func (c *Class) AppendDocument(dst []byte, b *enforce.Binding, jitter time.Duration) []byte {
	return c.appendDocument(dst, http.StatusTooManyRequests, b, jitter)
}

func (c *Class) appendDocument(dst []byte, status int, b *enforce.Binding, jitter time.Duration) []byte {
	dst = append(append(dst, documentHead(b.Cause)...), `,"status":`...)
	dst = append(strconv.AppendInt(dst, int64(status), 10), `,"detail":"`...)
	from := len(dst)
	dst = appendDetail(dst, &c.escaped, b, jitter)
	detail := dst[from:]
	dst = AppendName(append(dst, `","violated-policies":[`...), c.name, b)
	dst = append(append(dst, `"],`...), c.members...)
	if hasFigures(b) {
		dst = append(append(append(dst, `,"cause":"`...), b.Cause.String()...), '"')
		if b.Quota != binding.Withheld {
			dst = append(appendLimit(append(dst, `,"limit":"`...), b), '"')
		}
		if !b.Cause.Final() {
			dst = strconv.AppendInt(append(dst, `,"retry_after":`...), retryAfter(b, jitter), 10)
		}
	}
	if c.style == WithError {
		dst = appendError(dst, detail, status, b)
	}
	return append(dst, "}\n"...)
}

// documentHead returns the beginning of a problem document, with the type and title that the RateLimit
// draft registers. A node that has no share, or cannot count, refuses although no quota is exceeded.
func documentHead(why cause.Cause) string {
	switch why {
	case cause.NoShare, cause.NoMajority, cause.NoOwner, cause.TableFull:
		return `{"type":"https://iana.org/assignments/http-problem-types#temporary-reduced-capacity",` +
			`"title":"Request cannot be satisfied due to temporary server capacity constraints"`
	}
	return `{"type":"` + QuotaExceeded + `","title":"Request cannot be satisfied as assigned quota has been exceeded"`
}

// hasFigures reports whether the amount and window in b are the configured ones, and so may be
// quoted to the client. If a limiter was created without its budget's configured limit, that is
// true only of its per-tenant limits.
func hasFigures(b *enforce.Binding) bool { return b.Unit != "" || b.Name != "" }

// Detail says in one sentence which limit refused a request, and when to come back.
func (c *Class) Detail(b enforce.Binding, jitter time.Duration) string {
	return string(appendDetail(nil, &c.plain, &b, jitter))
}

// sentence returns the message template for a refusal. %b stands for the budget, %c for the class,
// %l for the limit, and %p for the limit in parentheses if it is known.
func sentence(b *enforce.Binding) string {
	if b.Name == "" && (b.Cause == cause.Allowance || b.Cause == cause.TenantAllowance) {
		return "this node has not learned yet what is left of an allowance in budget %b"
	}
	switch b.Cause {
	case cause.Each:
		return "this client is over its limit of %l in budget %b"
	case cause.TenantLimit:
		return "this client is over its limit of %l in budget %b, or over this node's share of it"
	case cause.Blocked:
		return "this client is blocked in budget %b"
	case cause.TenantAllowance:
		if b.Renews {
			return "this client has spent its allowance of %l in budget %b"
		}
		return "this node is waiting for more of this client's allowance of %l in budget %b"
	case cause.Allowance:
		if b.Renews {
			return "budget %b has spent its allowance of %l"
		}
		return "this node is waiting for more of the allowance of %l in budget %b"
	case cause.FairShare:
		return "budget %b is busy, and this client has had its fair part of class %c%p"
	case cause.Repeat:
		return "this request was repeated before its Retry-After, and budget %b keeps what is left of class %c%p for new requests"
	case cause.Origin:
		return "the origin of budget %b can take less than its limit at present, and none of that is left for class %c%p"
	case cause.Paused:
		return "the origin of budget %b has asked for a pause"
	case cause.NoShare:
		return "budget %b has no share for class %c%p at this node"
	case cause.TooLargeForTenant:
		return "this request costs more than the burst of this client's limit of %l in budget %b"
	case cause.OverLimit:
		return "this request may take more than the whole limit of budget %b%p; shorten the prompt, or lower max_tokens"
	case cause.TooLarge:
		return "this request costs more than the burst of class %c%p in budget %b at this node"
	case cause.BadCost:
		return "this request has no valid cost in budget %b"
	case cause.UnknownClass:
		return "class %c of budget %b is not in force at this node"
	default:
		return "budget %b has no capacity left for class %c%p at this node"
	}
}

// keySentence returns the message template for a refusal by a key limit. %k stands for the key
// limit's name, and %l for its amount.
func keySentence(b *enforce.Binding) string {
	if b.Reduced {
		return "some nodes are unreachable, and this client has used the reachable nodes' part of its %l in key limit %k"
	}
	switch b.Cause {
	case cause.Blocked:
		return "this client is blocked in key limit %k"
	case cause.TooLargeForKey:
		return "this request costs more than this client may use at once of its %l in key limit %k"
	case cause.NoMajority:
		return "key limit %k cannot be counted now: this node is starting, or got no answer from a majority of the nodes"
	case cause.NoOwner:
		return "key limit %k cannot be counted now: the node that counts this key did not answer, or too few nodes are reachable"
	case cause.TableFull:
		return "key limit %k has no room for a new key or hold"
	case cause.Concurrent:
		return "this client has too many requests in progress for key limit %k%p"
	case cause.Held:
		return "requests in progress hold the rest of this client's %l in key limit %k"
	case cause.Banned:
		return "this client is temporarily banned in key limit %k"
	case cause.BadKey:
		return "the key of this request is ambiguous or malformed for key limit %k"
	default:
		return "this client is over its limit of %l in key limit %k"
	}
}

func appendDetail(dst []byte, n *names, b *enforce.Binding, jitter time.Duration) []byte {
	rest := sentence(b)
	if n.keyLimit != "" {
		rest = keySentence(b)
	}
	for rest != "" {
		before, after, found := strings.Cut(rest, "%")
		dst = append(dst, before...)
		if !found {
			break
		}
		rest = after[1:]
		switch {
		case after[0] == 'b':
			dst = append(dst, n.budget...)
		case after[0] == 'c':
			dst = append(dst, n.class...)
		case after[0] == 'k':
			dst = append(dst, n.keyLimit...)
		case after[0] == 'l' && b.Quota != binding.Withheld:
			dst = appendLimit(dst, b)
		case after[0] == 'l' && strings.HasSuffix(before, " of "): // "its limit of %l"
			dst = dst[:len(dst)-len(" of ")]
		case after[0] == 'l':
			dst = append(dst, "limit"...)
		case hasFigures(b) && b.Quota != binding.Withheld:
			dst = append(appendLimit(append(dst, " ("...), b), ')')
		}
	}
	switch {
	case b.Cause.Final():
		return append(dst, ": waiting does not help"...)
	case !hasFigures(b):
		return dst
	case b.Renews:
		return appendTime(append(dst, "; it renews in "...), Seconds(b.Reset))
	}
	return appendTime(append(dst, "; try again in "...), retryAfter(b, jitter))
}

// appendLimit appends a limit in the syntax of the configuration file, such as 100/min or 200000
// tokens/day.
func appendLimit(dst []byte, b *enforce.Binding) []byte {
	if b.Unit == binding.ConcurrentUnit {
		return append(strconv.AppendInt(dst, b.Quota, 10), " concurrent"...)
	}
	if b.Unit == money.Unit {
		dst = money.AppendDollars(dst, b.Quota)
	} else {
		dst = strconv.AppendInt(dst, b.Quota, 10)
		if b.Unit != "" && b.Unit != "requests" {
			dst = appendWord(append(dst, ' '), b.Unit)
		}
	}
	dst = append(dst, '/')
	switch {
	case strings.HasSuffix(b.Name, "month"):
		return append(dst, "month"...)
	case strings.HasSuffix(b.Name, "day"), b.Window == 24*time.Hour: // a calendar day may have 23 or 25 hours
		return append(dst, "day"...)
	case b.Window == time.Hour:
		return append(dst, "hour"...)
	case b.Window == time.Minute:
		return append(dst, "min"...)
	case b.Window == time.Second:
		return append(dst, 's')
	}
	return appendTime(dst, int64(b.Window/time.Second))
}

// appendTime writes seconds as 12s, 5m or 3d4h20m5s.
func appendTime(dst []byte, seconds int64) []byte {
	for _, unit := range [...]struct {
		seconds int64
		letter  byte
	}{{86400, 'd'}, {3600, 'h'}, {60, 'm'}, {1, 's'}} {
		if seconds >= unit.seconds {
			dst = append(strconv.AppendInt(dst, seconds/unit.seconds, 10), unit.letter)
			seconds %= unit.seconds
		}
	}
	return dst
}
