package objects

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// segmentsMax is more than any provider's paths have.
const segmentsMax = 24

// ReadPath finds the request's route, checks the IDs in its path, and returns the path without
// tags. path is as the client sent it. patterns returns the path patterns of the operator's rules
// that match the request; it is called only for an unknown route.
func (c *Call) ReadPath(method, path string, patterns func() []string) (string, *Refusal) {
	if strings.HasPrefix(path, "//ws/") { // Google's SDK appends /ws/ to a URL that ends in a slash
		path = path[1:]
	}
	segments := make([]string, 0, segmentsMax)
	for s := range strings.SplitSeq(strings.TrimSuffix(strings.TrimPrefix(path, "/"), "/"), "/") {
		if len(segments) == segmentsMax || !plainSegment(s) {
			return path, c.Refuse(http.StatusForbidden, "the path is not in its plain form: it has an empty segment, a dot segment or an unusual character")
		}
		segments = append(segments, s)
	}
	var fields [segmentsMax]field
	root := rootLength(segments)
	found, stop := lookUp(method, segments[root:], fields[root:])
	c.route = found
	if refusal := c.checkRoute(method, path, segments, root+stop, patterns); refusal != nil {
		return path, refusal
	}
	if method == http.MethodDelete && found.kind == kindModel { // a public model is not the team's to delete
		fields[len(segments)-1].kind = kindOther
	}
	stripped := false
	for i := root; i < len(segments); i++ {
		text, _ := url.PathUnescape(segments[i]) // plainSegment has checked it
		prefix := ""
		if fields[i].kind == kindCache {
			prefix = cachePrefix
		}
		id, refusal := c.read(prefix+text, field{max(fields[i].role, optional), fields[i].kind})
		if refusal != nil {
			return path, refusal
		}
		if id = strings.TrimPrefix(id, prefix); id != text {
			segments[i] = url.PathEscape(id)
			stripped = true
		}
	}
	if stripped {
		path = "/" + strings.Join(segments, "/")
	}
	c.path = path
	return path, nil
}

// plainSegment reports whether all servers read s as one segment. The exception is the ARN of a
// model at Bedrock, which has an escaped slash.
func plainSegment(s string) bool {
	s, err := url.PathUnescape(s)
	switch {
	case err != nil, !plainID(s):
		return false
	case s[0] == '.', strings.Contains(s, "/."): // a server may resolve . and ..
		return false
	}
	return !strings.Contains(s, "/") || strings.HasPrefix(s, "arn:")
}

// rootLength returns how many segments precede the name of the resource, as in /v1, /api/v1,
// /v1beta/openai, /openai/deployments/NAME and /v1/projects/NAME/locations/NAME. Any part may be
// missing, because it may be in the backend's URL.
func rootLength(s []string) (n int) {
	is := func(i int, word string) bool { return i < len(s) && s[i] == word }
	version := func(i int) bool {
		return i < len(s) && len(s[i]) > 1 && s[i][0] == 'v' && '0' <= s[i][1] && s[i][1] <= '9'
	}
	switch {
	case version(0):
		n = 1
	case version(1) && mayPrecedeVersion(s[0]):
		n = 2
	}
	if is(n, "openai") {
		n++
	}
	switch {
	case is(n, "deployments") && (n == 0 || s[n-1] == "openai"):
		n += 2
	case is(n, "projects") && is(n+2, "locations"):
		n += 4
	}
	return min(n, len(s))
}

// mayPrecedeVersion reports whether a path's first segment can be part of its root, as in /api/v1,
// and is not the name of a resource.
func mayPrecedeVersion(segment string) bool {
	switch segment {
	case "api":
		return true
	case "upload": // Gemini's uploads continue at another host
		return false
	}
	return routes.literals[segment] == nil
}

// lookUp returns a route, and fills in what each segment holds. If the route is unknown, stop is
// the segment that sets it apart from all known ones, or len(segments) if only its method does.
func lookUp(method string, segments []string, fields []field) (_ route, stop int) {
	n := routes
	for i, s := range segments {
		if next := n.literals[s]; next != nil {
			n, stop = next, i+1
			continue
		}
		if n = n.variable; n == nil {
			return route{}, i
		}
		fields[i] = n.field
		stop = i
		if custom := n.literals[customMethod(s)]; custom != nil {
			n = custom
		}
	}
	return n.methods[method], stop
}

// customMethod returns the end of a segment from its last colon, or "".
func customMethod(segment string) string {
	if i := strings.LastIndexByte(segment, ':'); i >= 0 {
		return segment[i:]
	}
	return ""
}

func (c *Call) checkRoute(method, path string, segments []string, stop int, patterns func() []string) *Refusal {
	switch {
	case !c.Isolate:
	case c.route.action == listAll:
		return c.Refuse(http.StatusForbidden, "this listing would show the objects of all teams; keep the IDs of your objects, and ask for each by its ID")
	case c.route.action != unknown:
	case stop == len(segments):
		return c.Refuse(http.StatusForbidden, "%.20s is not among the methods that teams may use at %.200s; it needs a listener with auth.isolate: false", method, path)
	case !slices.ContainsFunc(patterns(), func(p string) bool { return spellsOut(p, stop, segments[stop]) }):
		pattern := "/" + strings.Join(segments[:stop+1], "/")
		if stop+1 < len(segments) {
			pattern += "/"
		}
		pattern += "*"
		return c.Refuse(http.StatusForbidden, "%.20s %.200s is neither inference nor a call on a team's own object; "+
			"the operator can open it to all teams with a rule that names the path, such as match: {path: %.200s}", method, path, pattern)
	}
	return nil
}

// spellsOut reports whether a rule's pattern has the given segment at the index i. So /v1/* opens
// nothing, and /v1/realtime* does not open /v1/realtime/client_secrets.
func spellsOut(pattern string, i int, segment string) bool {
	parts := strings.Split(strings.TrimPrefix(pattern, "/"), "/")
	if i >= len(parts) {
		return false
	}
	part := strings.TrimSuffix(parts[i], "*")
	return part == segment || customMethod(part) != "" && customMethod(part) == customMethod(segment)
}

// ReadQuery checks the IDs in a raw query, and returns it without tags.
func (c *Call) ReadQuery(query string) (string, *Refusal) {
	if query == "" {
		return "", nil
	}
	pairs := strings.Split(query, "&")
	for i, pair := range pairs {
		rawName, rawValue, _ := strings.Cut(pair, "=")
		name, nameErr := url.QueryUnescape(rawName)
		value, valueErr := url.QueryUnescape(rawValue)
		// Google's system parameters begin with $. They can replace the method and the format.
		mayChangeRequest := strings.HasPrefix(name, "$") && name != "$alt"
		if nameErr != nil || valueErr != nil || strings.Contains(pair, ";") || mayChangeRequest {
			return query, c.Refuse(http.StatusBadRequest, "the query has a semicolon, a malformed escape or a name that begins with $")
		}
		f, _ := c.fieldOfName(inQuery, name)
		id, refusal := c.read(value, f)
		if refusal != nil {
			return query, refusal
		}
		if id != value {
			pairs[i] = rawName + "=" + url.QueryEscape(id)
		}
	}
	return strings.Join(pairs, "&"), nil
}
