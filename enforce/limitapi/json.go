package limitapi

import (
	"encoding/json"
	"strconv"
	"strings"
)

// reader steps through a text that json.Valid has accepted, so it checks only the types of values.
// Unmarshal is not used for calls, because it accepts a field twice and in any letter case, quotes
// the input in its errors, and takes longer than the decision. After a method has returned false,
// the reader must not be used.
type reader struct{ rest string }

// peek returns the first byte of the next value or closing bracket.
func (r *reader) peek() byte {
	for r.rest[0] <= ' ' || r.rest[0] == ',' || r.rest[0] == ':' {
		r.rest = r.rest[1:]
	}
	return r.rest[0]
}

// take consumes a bracket or a literal, if it comes next.
func (r *reader) take(token string) (found bool) {
	if found = r.peek() == token[0]; found {
		r.rest = r.rest[len(token):]
	}
	return found
}

func (r *reader) text() (text string, ok bool) {
	if r.peek() != '"' {
		return "", false
	}
	end, escaped := 1, false
	for ; r.rest[end] != '"'; end++ {
		if r.rest[end] == '\\' {
			end, escaped = end+1, true
		}
	}
	quoted := r.rest[:end+1]
	r.rest = r.rest[end+1:]
	if !escaped {
		return quoted[1:end], true
	}
	var decoded string
	err := json.Unmarshal([]byte(quoted), &decoded)
	return decoded, err == nil
}

// texts reads a string, or a list of 1 to len(to) strings, and returns their number.
func (r *reader) texts(to []string) (n int, ok bool) {
	if !r.take("[") {
		to[0], ok = r.text()
		return 1, ok
	}
	for ; !r.take("]"); n++ {
		if n == len(to) {
			return 0, false
		}
		if to[n], ok = r.text(); !ok {
			return 0, false
		}
	}
	return n, n > 0
}

// integer reads a field's value. It accepts 5.0, as which Python writes a whole floating-point
// number.
func (r *reader) integer(lowest, highest int64) (n int64, ok bool) {
	r.peek()
	end := strings.IndexAny(r.rest, ",} \t\r\n")
	n, err := strconv.ParseInt(strings.TrimSuffix(r.rest[:end], ".0"), 10, 64)
	r.rest = r.rest[end:]
	return n, err == nil && lowest <= n && n <= highest
}

func (r *reader) boolean() (value, ok bool) {
	value = r.take("true")
	return value, value || r.take("false")
}
