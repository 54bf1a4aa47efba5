package limitapi

import (
	"encoding/json"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// The limits on a request.
const (
	maxBodyBytes = 64 << 10
	maxCalls     = 32   // in a list
	maxKeyBytes  = 4096 // all parts together
	maxNameBytes = 63
	maxTextBytes = 200 // of a plan, a tenant, a refund's ID or an amount
	maxWait      = 10 * time.Minute
)

// fields is a set of the fields of a call.
type fields uint32

const (
	fieldName fields = 1 << iota
	fieldKey
	fieldPlan
	fieldLimit
	fieldWindow
	fieldCountRefused
	fieldBudget
	fieldClass
	fieldTenant
	fieldHold
	fieldCost
	fieldEstimate
	fieldTTL
	fieldWait
	fieldStatus
	fieldID
	fieldUsed

	keyFields    = fieldName | fieldKey | fieldPlan | fieldLimit | fieldWindow | fieldCountRefused
	budgetFields = fieldBudget | fieldClass | fieldTenant
)

// fieldNames is in the order of the constants.
var fieldNames = []string{ //nolint:gochecknoglobals // never changes
	"name", "key", "plan", "limit", "window", "count_refused", "budget", "class", "tenant", "hold", "cost", "estimate", "ttl", "wait", "status", "id", "used",
}

func (f fields) String() string {
	var names []string
	for ; f != 0; f &= f - 1 {
		names = append(names, `"`+fieldNames[bits.TrailingZeros32(uint32(f))]+`"`)
	}
	return strings.Join(names, ", ")
}

// call is one JSON object of a request.
type call struct {
	given fields // without those that are null

	keylimit.Statement
	parts                 [policy.MaxParts]string
	partCount             int
	plan                  string
	budget, class, tenant string
	hold, id              string
	cost, status, used    int64
	estimate              bool
	ttl, wait             time.Duration
}

func (c *call) has(f fields) bool { return c.given&f != 0 }

func (c *call) key() []string { return c.parts[:c.partCount] }

// parse appends the calls in a body, and reports whether the body is a list.
func parse(to []call, body []byte, rt *route) (calls []call, list bool, _ *problem) {
	if !json.Valid(body) || !utf8.Valid(body) {
		return to, false, invalid(`the body is not valid JSON in UTF-8; send an object such as {"name": "send-sms", "key": "alice"}`)
	}
	r := reader{string(body)}
	if !rt.takesLists || !r.take("[") {
		to = append(to, call{})
		return to, false, to[0].read(&r, rt)
	}
	for i := 0; !r.take("]"); i++ {
		if i == maxCalls {
			return to, true, invalid("the list has more than %d calls; send fewer", maxCalls)
		}
		to = append(to, call{})
		if p := to[i].read(&r, rt); p != nil {
			return to, true, p.inCall(i)
		} else if to[i].CountsRefused {
			return to, true, invalid(`a refused list spends nothing, so it cannot have "count_refused"; send this call alone`).inCall(i)
		}
	}
	if len(to) == 0 {
		return to, true, invalid("the list is empty; send at least one call")
	}
	return to, true, nil
}

func (c *call) read(r *reader, rt *route) *problem {
	c.cost = 1
	if !r.take("{") {
		return invalid("a call to %s must be a JSON object", rt.path)
	}
	for seen := fields(0); !r.take("}"); {
		name, _ := r.text()
		at := slices.Index(fieldNames, name)
		if at < 0 || rt.allowed&(1<<at) == 0 {
			return invalid("%s is unknown; %s takes %v", describeField(name), rt.path, rt.allowed)
		}
		f := fields(1) << at
		if seen&f != 0 {
			return invalid("%v is given twice; send each field once", f)
		}
		seen |= f
		if r.take("null") {
			continue
		}
		c.given |= f
		if !c.readValue(r, f) {
			return invalid("%v must be %s", f, expected(f))
		}
	}
	return c.validate(rt)
}

// describeField quotes an unknown field only if it starts like a known one. Anything else may be a
// key that was sent in the wrong place.
func describeField(name string) string {
	const prefix, longest = 2, 16
	if len(name) >= prefix && len(name) <= longest && slices.ContainsFunc(fieldNames, func(known string) bool { return strings.EqualFold(name[:prefix], known[:prefix]) }) {
		return fmt.Sprintf("the field %q", name)
	}
	return "a field"
}

func (c *call) readValue(r *reader, f fields) (ok bool) {
	switch f {
	case fieldName:
		c.Name, ok = r.text()
		return ok && isName(c.Name)
	case fieldKey:
		c.partCount, ok = r.texts(c.parts[:])
		return ok && isKey(c.key())
	case fieldLimit:
		n, ok := r.texts(c.Amounts[:])
		return ok && !slices.ContainsFunc(c.Amounts[:n], func(a string) bool { return a == "" || len(a) > maxTextBytes })
	case fieldWindow:
		window, _ := r.text()
		c.Sliding = window == "sliding"
		return c.Sliding || window == "fixed"
	case fieldPlan:
		c.plan, ok = readShortText(r)
	case fieldBudget:
		c.budget, ok = readShortText(r)
	case fieldClass:
		c.class, ok = readShortText(r)
	case fieldTenant:
		c.tenant, ok = readShortText(r)
	case fieldID:
		c.id, ok = readShortText(r)
	case fieldHold:
		c.hold, ok = r.text()
	case fieldCountRefused:
		c.CountsRefused, ok = r.boolean()
	case fieldEstimate:
		c.estimate, ok = r.boolean()
	case fieldCost:
		c.cost, ok = r.integer(0, policy.MaxUnits)
	case fieldUsed:
		c.used, ok = r.integer(0, policy.MaxUnits)
	case fieldStatus:
		c.status, ok = r.integer(100, 599)
	case fieldTTL:
		c.ttl, ok = readDuration(r)
		return ok && c.ttl >= time.Millisecond
	case fieldWait:
		c.wait, ok = readDuration(r)
		return ok && c.wait >= 0 && c.wait <= maxWait
	}
	return ok
}

// expected describes the values that readValue accepts.
func expected(f fields) string {
	switch f {
	case fieldName:
		return fmt.Sprintf("a string of 1 to %d letters, digits, dots, dashes and underscores", maxNameBytes)
	case fieldKey:
		return fmt.Sprintf("a string that is not blank, or a list of up to %d strings, with at most %d bytes in all", policy.MaxParts, maxKeyBytes)
	case fieldLimit:
		return fmt.Sprintf(`an amount such as "5/min", or a list of up to %d amounts`, policy.MaxAmounts)
	case fieldWindow:
		return `"fixed" or "sliding"`
	case fieldHold:
		return "the string that /v1/limit returned"
	case fieldCountRefused, fieldEstimate:
		return "true or false"
	case fieldCost, fieldUsed:
		return fmt.Sprintf("a whole number from 0 to %d; for fractions, count in a smaller unit", int64(policy.MaxUnits))
	case fieldStatus:
		return "an HTTP status from 100 to 599"
	case fieldTTL:
		return `a duration of at least 1ms, such as "30s", "1500ms" or "24h"`
	case fieldWait:
		return fmt.Sprintf(`a duration of at most %.0f minutes, such as "10s" or "1500ms"`, maxWait.Minutes())
	}
	return fmt.Sprintf("a string of at most %d bytes", maxTextBytes)
}

func readShortText(r *reader) (string, bool) {
	text, ok := r.text()
	return strings.TrimSpace(text), ok && len(text) <= maxTextBytes
}

func readDuration(r *reader) (time.Duration, bool) {
	text, _ := r.text()
	d, err := time.ParseDuration(text)
	return d, err == nil
}

func isName(name string) bool {
	return name != "" && len(name) <= maxNameBytes && !strings.ContainsFunc(name, func(r rune) bool { return !allowedInName(r) })
}

func allowedInName(r rune) bool {
	switch {
	case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
		return true
	}
	return r == '.' || r == '-' || r == '_'
}

// isKey rejects a blank key, which usually comes from an unset variable, and would put all users
// under one count.
func isKey(parts []string) bool {
	size, blank := 0, true
	for _, part := range parts {
		size, blank = size+len(part), blank && policy.Source{}.Normalize(part) == ""
	}
	return !blank && size <= maxKeyBytes
}

// validate checks the combination of fields.
func (c *call) validate(rt *route) *problem {
	required := rt.required
	if c.has(fieldBudget) {
		required = fieldBudget
	}
	switch forKeys := c.given &^ (budgetFields | fieldCost | fieldWait); {
	case c.has(fieldBudget) && forKeys != 0:
		return invalid(`%v cannot be used with "budget"; to spend from a key limit and a budget, send a list of two calls`, forKeys)
	case c.has(budgetFields) && !c.has(fieldBudget):
		return invalid(`%v can only be used with "budget"`, c.given&budgetFields)
	case required&^c.given != 0:
		return invalid("the call lacks %v; %s needs %v", required&^c.given, rt.path, required)
	case (c.has(fieldWindow) || c.CountsRefused) && !c.has(fieldLimit):
		return invalid(`"window" and "count_refused" can only be used with "limit"; a configured limit has its own settings`)
	case c.has(fieldLimit) && c.plan != "":
		return invalid(`a stated limit has no plans; remove "plan", and state the plan's amount in "limit"`)
	case c.CountsRefused && (!c.hasOneFixedWindow() || c.holdsOrWaits()):
		return invalid(`"count_refused" needs a single amount with a fixed window, and neither "estimate" nor "wait"`)
	case c.has(fieldUsed) && !c.CountsRefused:
		return invalid(`"used" can only be set with "count_refused"`)
	case c.has(fieldCost) && c.has(fieldStatus):
		return invalid(`give either "cost" or "status", not both`)
	case c.estimate && c.cost == 0:
		return invalid(`a "cost" of 0 takes no hold; give an estimate of at least 1`)
	case c.ttl > rt.maxTTL:
		return invalid(`"ttl" must be at most %.0fh at %s`, rt.maxTTL.Hours(), rt.path)
	}
	return nil
}

func (c *call) hasOneFixedWindow() bool { return !c.Sliding && c.Amounts[1] == "" }

// holdsOrWaits reports whether the call takes a hold for an estimate, or may wait to be admitted.
func (c *call) holdsOrWaits() bool { return c.estimate || c.wait > 0 }
