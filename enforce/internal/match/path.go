package match

import (
	"slices"
	"strings"
)

// This comment defines how request paths are matched.
//
// A path is forwarded to the backend unchanged, and is charged as every resource that an origin
// server may resolve it to. Origins differ in two steps:
//
//   - They split and decode a path differently. Each way yields one interpretation, called a
//     reading (this file). Every reading is charged to its first matching rule, or else to the
//     default.
//   - Their routers are lenient about case, format suffixes and more (alias.go). A rule that
//     matches only with such leniency is charged too, but replaces no other charge.
//
// So respelling a path can add a charge, but never removes one. Slashes are the exception: repeated
// ones count as one, and /a/ is /a unless a rule names it.
//
// A malformed path is always refused: one that leaves the root, or has a raw control character, %00, a
// fragment or a malformed escape.
//
// The readings of an ambiguous path are unknown: it hides a dot segment behind %2F, %5C or a
// ;parameter, has a backslash or an escaped control character, or has too many readings. It is refused
// too, unless the frontend finds that nothing reads the path; see Request.AcceptAmbiguity.

// quirks is a set of ways in which an origin's path parsing differs from the standard one, which
// decodes all escapes except %2F and %5C, merges slashes and resolves dot segments.
type quirks uint8

const (
	splitsAtSlash     quirks = 1 << iota // %2F separates segments: nginx, WSGI
	splitsAtBackslash                    // %5C separates segments: IIS
	cutsParameters                       // ;x=1 is no part of a segment: Tomcat, Spring
	keepsEscapes                         // %61 is not decoded to "a": Express, Rails
	keepsParents                         // .. is an ordinary segment: Express, object stores
	countsEmpty                          // .. removes an empty segment too: RFC 3986
	trimsParents                         // ".. " is ..: servers that trim segments, Windows
)

const (
	// The bytes that stand for themselves in every reading of a path, one bit
	// each: letters, digits and -._~!$&'()*+,=:@/ .
	plainLow  = uint64(0x27ffffd200000000) // bytes 0 to 63
	plainHigh = uint64(0x47fffffe87ffffff) // bytes 64 to 127

	upperHex = "0123456789ABCDEF"

	// readingsBytesMax bounds the bytes processed to compute the alternative interpretations of one
	// path.
	readingsBytesMax = 256 << 10
)

func plain(c byte) bool {
	switch {
	case c < 64:
		return plainLow>>c&1 != 0
	case c < 128:
		return plainHigh>>(c-64)&1 != 0
	}
	return false
}

func unreserved(c byte) bool {
	isLetter := 'a' <= c|0x20 && c|0x20 <= 'z'
	isDigit := '0' <= c && c <= '9'
	return isLetter || isDigit || c == '-' || c == '.' || c == '_' || c == '~'
}

func unhex(c byte) byte {
	switch {
	case '0' <= c && c <= '9':
		return c - '0'
	case 'a' <= c|0x20 && c|0x20 <= 'f':
		return c | 0x20 - 'a' + 10
	}
	return 16
}

// setPath validates a path as the client sent it, and computes its interpretations.
func (a *Address) setPath(raw string) (problem string) {
	if raw == "" || raw[0] != '/' {
		return "the path does not begin with a slash"
	}
	a.Path, a.text = raw, raw
	if isNormal(raw) {
		return ""
	}
	open, ambiguity, problem := relevantQuirks(raw)
	if problem != "" {
		return problem
	}
	if a.text, problem = reading(raw, 0); problem != "" {
		return problem
	}
	if ambiguity == "" {
		ambiguity = a.addReadings(raw, open)
	}
	if ambiguity != "" {
		a.ambiguity, a.otherReadings = ambiguity, nil
	}
	return ambiguity
}

// addReadings computes the interpretations of a path under every combination of the open quirks.
func (a *Address) addReadings(raw string, open quirks) (ambiguity string) {
	for how, work := open, 0; how != 0; how = (how - 1) & open { // every subset
		if work += len(raw); work > readingsBytesMax {
			return "the path is too long and too ambiguous; remove needless escapes and dot segments"
		}
		text, problem := reading(raw, how)
		if problem != "" {
			return problem
		}
		if text != a.text && !slices.Contains(a.otherReadings, text) {
			a.otherReadings = append(a.otherReadings, text)
		}
	}
	return ""
}

// isNormal reports whether every origin interprets the path literally.
func isNormal(p string) bool {
	for i := range len(p) {
		c := p[i]
		if !plain(c) {
			return false
		}
		if c != '/' || i+1 == len(p) {
			continue
		}
		// An origin may remove an empty segment or a dot segment. This also sends /.well-known to the slow path,
		// which accepts it.
		if next := p[i+1]; next == '/' || next == '.' {
			return false
		}
	}
	return true
}

// relevantQuirks validates the bytes of a path, and returns the quirks that could change its
// interpretation.
func relevantQuirks(raw string) (open quirks, ambiguity, problem string) {
	var before byte
	padding := false // the current run of dots and spaces has a space
	parent := false  // and it has ..
	for i := 0; i < len(raw); i++ {
		c := raw[i]
		escaped := c == '%'
		if escaped {
			if i+2 >= len(raw) || unhex(raw[i+1]) > 15 || unhex(raw[i+2]) > 15 {
				return 0, "", "the path has a malformed escape"
			}
			c = unhex(raw[i+1])<<4 | unhex(raw[i+2])
			i += 2
		}
		switch {
		case c < 0x20 || c == 0x7f:
			ambiguity = "the path has a control character"
			if !escaped || c == 0 {
				return 0, "", ambiguity
			}
		case !escaped && c == '#':
			return 0, "", "the path has a fragment"
		case !escaped && c == '\\':
			ambiguity = "the path has a backslash"
		case !escaped && c == ';':
			open |= cutsParameters
		case escaped && c == '/':
			open |= splitsAtSlash
		case escaped && c == '\\':
			open |= splitsAtBackslash
		case escaped && neverEscaped(c):
			open |= keepsEscapes
		}
		twoDots := c == '.' && before == '.'
		if twoDots {
			open |= keepsParents | countsEmpty
		}
		inRun := c == '.' || c == ' '
		padding, parent = inRun && padding || c == ' ', inRun && parent || twoDots
		if padding && parent {
			open |= trimsParents
		}
		before = c
	}
	return open, ambiguity, ""
}

// neverEscaped reports whether no common URL library percent-encodes c. This excludes ~, which is
// unreserved but which some libraries encode.
func neverEscaped(c byte) bool { return unreserved(c) && c != '~' }

// reading returns the path to which an origin with the given quirks resolves a validated raw path.
func reading(raw string, how quirks) (text, problem string) {
	names := make([]string, 0, 16)
	directory := false
	for segment := range strings.SplitSeq(raw[1:], "/") {
		cut := false
		if how&cutsParameters != 0 {
			segment, _, cut = strings.Cut(segment, ";")
		}
		segment = decode(segment, how)
		for name := range strings.SplitSeq(segment, "/") {
			directory = true
			isDotSegment := name == "." || name == ".."
			isPartOfSegment := cut || name != segment // as in "..;x" or "a%2F..", which other origins read as one name
			switch {
			case isDotSegment && isPartOfSegment:
				return "", "the path hides a dot segment"
			case how&trimsParents != 0 && isPaddedParent(name):
				names = names[:max(len(names)-1, 0)]
			case name == ".", name == "" && how&countsEmpty == 0:
			case name != ".." || how&keepsParents != 0:
				names, directory = append(names, name), false
			case len(names) == 0:
				return "", "the path leaves the root"
			default:
				names = names[:len(names)-1]
			}
		}
	}
	if directory {
		names = append(names, "")
	}
	return mergeSlashes("/" + strings.Join(names, "/")), ""
}

// isPaddedParent reports whether a segment is .. with spaces, and perhaps further dots, around it.
func isPaddedParent(name string) bool {
	return strings.Contains(name, "..") && strings.Contains(name, " ") && strings.Trim(name, ". ") == ""
}

func mergeSlashes(p string) string {
	for strings.Contains(p, "//") {
		p = strings.ReplaceAll(p, "//", "/")
	}
	return p
}

// decode resolves the percent escapes of a path segment as a backend with the given quirks would.
// Escapes that remain are converted to upper case.
func decode(segment string, how quirks) string {
	if strings.IndexByte(segment, '%') < 0 {
		return segment
	}
	out := make([]byte, 0, len(segment))
	for i := 0; i < len(segment); i++ {
		if segment[i] != '%' {
			out = append(out, segment[i])
			continue
		}
		switch c := unhex(segment[i+1])<<4 | unhex(segment[i+2]); {
		case c == '/' && how&splitsAtSlash != 0, c == '\\' && how&splitsAtBackslash != 0:
			out = append(out, '/')
		case c == '/', c == '\\', neverEscaped(c) && how&keepsEscapes != 0:
			out = appendEscape(out, c)
		default:
			out = append(out, c)
		}
		i += 2
	}
	return string(out)
}

func appendEscape(to []byte, c byte) []byte { return append(to, '%', upperHex[c>>4], upperHex[c&15]) }

// EscapeInvalid escapes the bytes that are not allowed in a URL. If URL.RawPath contained such a
// byte, net/url would re-encode the entire path.
func EscapeInvalid(path string) string {
	var out []byte
	for _, c := range []byte(path) {
		if plain(c) || strings.IndexByte("%;[]", c) >= 0 {
			out = append(out, c)
		} else {
			out = appendEscape(out, c)
		}
	}
	return string(out)
}
