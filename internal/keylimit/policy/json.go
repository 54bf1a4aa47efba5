package policy

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ipv6PrefixKey, followed by the number of bits, is a reserved entry of Keys that encodes
// IPv6Prefix in JSON.
//
// Version 0.3.0 rejects a config epoch with an unknown field, and drops unknown extension fields
// when it creates the next epoch. It does preserve entries of Keys, and this entry never matches a
// request, because no key begins with a space.
const ipv6PrefixKey = " ipv6_prefix="

// unconservedKey is such an entry for Unconserved. A field would keep a rollback from opening the epoch, although
// "conserved: false" is valid in its file.
const unconservedKey = " conserved=false"

// reservedKeys returns the entries of Keys that encode other settings.
func (l *Limit) reservedKeys() map[string]Allowed {
	keys := map[string]Allowed{}
	if l.IPv6Prefix != 0 {
		keys[ipv6PrefixKey+strconv.Itoa(l.IPv6Prefix)] = Allowed{Blocked: true}
	}
	if l.Unconserved {
		keys[unconservedKey] = Allowed{Blocked: true}
	}
	return keys
}

// storedLimit is Limit without its JSON methods.
type storedLimit Limit

// A limit has three JSON forms, which differ in the shape of its match. The form depends on the limit's settings, so that
// a reader that lacks a setting fails to decode the limit, and does not enforce a different one.

// extendedLimit is the JSON form of a limit for which [Limit.Extended] is true. Its match is always a list.
type extendedLimit struct {
	*storedLimit
	Matches []Match `json:"match"`
}

// nestedLimit is the JSON form of a limit for which [Limit.Nested] is true. Its list of matches is the
// only entry of another list.
type nestedLimit struct {
	*storedLimit
	Matches [1][]Match `json:"match"`
}

// Nested reports whether the limit uses a setting that needs the nested JSON form, and the epoch format for it.
func (l *Limit) Nested() bool { return l.Conserved || len(l.Exceptions()) > 0 }

// UsesEdgeSettings reports whether the limit uses a setting for websites, which has an epoch format of its own.
func (l *Limit) UsesEdgeSettings() bool {
	return len(l.Classes) > 0 || l.IPv4Prefix != 0 ||
		slices.ContainsFunc(l.Per, func(s Source) bool { return s.From == Host || s.From == Clearance }) ||
		slices.ContainsFunc(l.Matches(), func(m Match) bool { return m.Cleared != nil || len(m.Cookies)+len(m.Query)+len(m.ExceptNetworks) > 0 })
}

// Extended reports whether the limit uses a setting that needs at least the extended JSON form.
func (l *Limit) Extended() bool {
	return l.Concurrent != 0 || len(l.CountStatus) > 0 || l.Ban != 0 || l.OnlyCallers() ||
		len(l.OrMatch) > 0 || len(l.Match.WithoutHeaders) > 0 || l.UsesEdgeSettings()
}

// MarshalJSON encodes the limit as it is stored in a config epoch.
func (l Limit) MarshalJSON() ([]byte, error) {
	if keys := l.reservedKeys(); len(keys) > 0 {
		maps.Copy(keys, l.Keys)
		l.Keys = keys
	}
	if l.Nested() {
		return json.Marshal(nestedLimit{(*storedLimit)(&l), [1][]Match{l.Matches()}})
	}
	if l.Extended() {
		return json.Marshal(extendedLimit{(*storedLimit)(&l), l.Matches()})
	}
	return json.Marshal(storedLimit(l))
}

// UnmarshalJSON is the inverse of MarshalJSON. It need not reject unknown fields: the epoch decoder
// does that, by requiring the decoded value to encode to the same bytes.
func (l *Limit) UnmarshalJSON(data []byte) error {
	if err := l.unmarshalAnyForm(data); err != nil {
		return err
	}
	_, l.Unconserved = l.Keys[unconservedKey]
	delete(l.Keys, unconservedKey)
	for key := range l.Keys {
		if text, ok := strings.CutPrefix(key, ipv6PrefixKey); ok {
			bits, err := strconv.Atoi(text)
			if err != nil {
				return err
			}
			l.IPv6Prefix = bits
			delete(l.Keys, key)
		}
	}
	if len(l.Keys) == 0 {
		l.Keys = nil
	}
	return nil
}

func (l *Limit) unmarshalAnyForm(data []byte) error {
	extended, nested := extendedLimit{storedLimit: &storedLimit{}}, nestedLimit{storedLimit: &storedLimit{}}
	switch {
	case json.Unmarshal(data, &extended) == nil && len(extended.Matches) > 0:
		*l = Limit(*extended.storedLimit)
		l.SetMatches(extended.Matches)
	case json.Unmarshal(data, &nested) == nil && len(nested.Matches[0]) > 0:
		*l = Limit(*nested.storedLimit)
		l.SetMatches(nested.Matches[0])
	default:
		return json.Unmarshal(data, (*storedLimit)(l))
	}
	return nil
}

// StoredKeys returns how many entries of this limit count towards MaxKeys.
func (l *Limit) StoredKeys() int { return len(l.Keys) + len(l.reservedKeys()) }
