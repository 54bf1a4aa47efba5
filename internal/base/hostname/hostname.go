// Package hostname defines the normal form of a host. Requests, patterns, keys and certificates all
// use it, so that no spelling of a host escapes a limit that names it.
//
// A name in normal form is one of:
//
//   - labels of lower-case ASCII letters, digits, - and _, with one dot between two labels, and at
//     most 253 bytes in all. An IPv4 address is such a name.
//   - an IPv6 address in brackets, as browsers write it (WHATWG URL standard, "IPv6 serializer").
//
// Names are hashed into stored counts, blocks and clearance cookies, so the form must not change.
// All functions are pure.
package hostname

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"unicode/utf8"
)

const nameBytesMax = 253 // RFC 1035, 2.3.4

// Parse returns the normal form of a Host header, with its port if it has one, and the name alone.
// It accepts upper case, one trailing dot, and a port that is empty or has leading zeros. The empty
// host of an HTTP/1.0 request is valid. Parse does not allocate for a name and port in normal form.
func Parse(text string) (host, name string, ok bool) {
	if text == "" || IsNormal(text) {
		return text, text, true
	}
	sentName, sentPort := SplitPort(text)
	name, nameOK := normalName(sentName)
	port, portOK := normalPort(sentPort)
	switch {
	case !nameOK || !portOK:
		return "", "", false
	case port == "":
		return name, name, true
	case name == sentName && port == sentPort:
		return text, name, true
	}
	return name + ":" + port, name, true
}

// IsNormal reports whether text is a name of labels in normal form, which Parse returns unchanged.
// Unlike Parse, it does not make text escape to the heap.
func IsNormal(text string) bool {
	last := byte('.')
	for i := range len(text) {
		c := text[i]
		if c == '.' && last == '.' { // an empty label
			return false
		}
		if !isLabelByte(c) && c != '.' {
			return false
		}
		last = c
	}
	return last != '.' && len(text) <= nameBytesMax
}

func isLabelByte(c byte) bool {
	isLower := 'a' <= c && c <= 'z'
	isDigit := '0' <= c && c <= '9'
	return isLower || isDigit || c == '-' || c == '_'
}

// SplitPort splits a host or a pattern at the colon before its port. It validates neither part.
func SplitPort(text string) (name, port string) {
	at := strings.LastIndexByte(text, ':')
	if at < 0 || text[0] == '[' && !strings.HasSuffix(text[:at], "]") {
		return text, ""
	}
	return text[:at], text[at+1:]
}

func normalName(name string) (string, bool) {
	if strings.HasPrefix(name, "[") {
		return normalIPv6(name)
	}
	name = strings.TrimSuffix(name, ".")
	if IsNormal(name) {
		return name, true
	}
	if !isASCII(name) { // ToLower would turn the Kelvin sign into a k
		return "", false
	}
	name = strings.ToLower(name)
	return name, IsNormal(name)
}

func normalIPv6(literal string) (string, bool) {
	inner, closed := strings.CutSuffix(literal[1:], "]")
	a, err := netip.ParseAddr(inner)
	if err != nil || !closed || !a.Is6() || a.Zone() != "" {
		return "", false
	}
	if a.Is4In6() { // netip would write the last 32 bits in decimal
		b := a.As16()
		return fmt.Sprintf("[::ffff:%x:%x]", binary.BigEndian.Uint16(b[12:]), binary.BigEndian.Uint16(b[14:])), true
	}
	var buf [len("ffff:") * 8]byte
	normal := a.AppendTo(buf[:0])
	if string(normal) == inner {
		return literal, true
	}
	return "[" + string(normal) + "]", true
}

func normalPort(port string) (string, bool) {
	if port == "" {
		return "", true
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return "", false
	}
	if port[0] == '0' {
		return strconv.FormatUint(n, 10), true
	}
	return port, true
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
}

// IsDescriptorKey reports whether the entry of an Envoy descriptor with this key holds the request's host.
func IsDescriptorKey(key string) bool {
	key = strings.TrimPrefix(key, ":")
	switch len(key) {
	case len("host"):
		return strings.EqualFold(key, "host")
	case len("authority"):
		return strings.EqualFold(key, "authority")
	}
	return false
}
