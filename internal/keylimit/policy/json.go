package policy

import (
	"encoding/json"
	"maps"
	"strconv"
	"strings"
)

// ipv6PrefixKey, followed by the number of bits, is the entry of Keys that carries IPv6Prefix in JSON.
//
// Version 0.3.0 refuses an epoch with an unknown field, and drops unknown parts of the annex when it
// makes the next epoch. It keeps an entry of Keys, and never uses this one: no key begins with a blank.
const ipv6PrefixKey = " ipv6_prefix="

// storedLimit is Limit without its JSON methods.
type storedLimit Limit

// MarshalJSON writes the form that an epoch carries.
func (l Limit) MarshalJSON() ([]byte, error) {
	if l.IPv6Prefix != 0 {
		keys := map[string]Allowed{ipv6PrefixKey + strconv.Itoa(l.IPv6Prefix): {Blocked: true}}
		maps.Copy(keys, l.Keys)
		l.Keys = keys
	}
	return json.Marshal(storedLimit(l))
}

// UnmarshalJSON reads that form. The epoch refuses unknown fields, because it requires that what it has
// read encodes to the same bytes.
func (l *Limit) UnmarshalJSON(data []byte) error {
	if err := json.Unmarshal(data, (*storedLimit)(l)); err != nil {
		return err
	}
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

// StoredKeys returns how many of MaxKeys the limit uses.
func (l *Limit) StoredKeys() int {
	if l.IPv6Prefix != 0 {
		return len(l.Keys) + 1
	}
	return len(l.Keys)
}
