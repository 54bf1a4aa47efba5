package snippet

import (
	"fmt"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// nginx writes variables into its request for the node as they are, and some of them, such as $uri, are decoded. With a
// line break in one, a visitor could write Subak's headers, and so reach any origin under any address.
//
// This file keeps line breaks out of that request, and the visitor's text out of the origin's name. A check in the site's
// include could not do that: nginx skips an if after a break, and in limit_except.

const (
	// oneLine begins the name of a variable that has the value of another, or is empty if that has a line break.
	oneLine      = "subak_line_"
	whyLineBreak = "with a line break in a variable, a visitor could write Subak's headers"
)

var (
	// undecoded matches nginx's variables that cannot have a visitor's line break. guardQueries ensures that for the query.
	undecoded = regexp.MustCompile(`^((http|cookie|arg|upstream|server|time|geoip|realip|ssl_client|subak_line)_\w+|` +
		`args|is_args|query_string|request(_uri|_method|_id|_time|_length)?|content_(type|length)|host|hostname|https|scheme|msec|` +
		`(remote|proxy_protocol)_(addr|port)|proxy_(host|port|add_x_forwarded_for)|ssl_(protocol|cipher))$`)
	namedCapture = regexp.MustCompile(`\(\?P?[<'](\w+)`)
	// safePath matches what cannot prolong the name before it.
	safePath   = regexp.MustCompile(`^($|/|\$request_uri\b|\$\{request_uri\})`)
	mappedPath = regexp.MustCompile(`^\$subak_path_[0-9a-f]{8}$`)
	redirect   = regexp.MustCompile(`^(https?://|\$scheme)`)
)

// Lines returns the names of the variables that the configuration uses without line breaks.
func (c *nginxCache) Lines() []string { return slices.Sorted(maps.Keys(c.lines)) }

// readVariables notes what the configuration assigns to each variable, and which ones it uses without line breaks.
func (c *nginxCache) readVariables() {
	const anything = "$uri"
	assign := func(variable, text string) {
		name := strings.ToLower(strings.TrimPrefix(variable, "$"))
		c.assigned[name] += " " + text
	}
	for _, d := range c.http.all() {
		text := strings.Join(append([]string{d.name}, d.args...), " ")
		for _, name := range usedWith(oneLine, text) {
			c.lines[name] = true
		}
		for _, capture := range namedCapture.FindAllStringSubmatch(text, -1) {
			assign(capture[1], anything)
		}
		switch {
		case slices.Contains([]string{"map", "geo", "split_clients"}, d.parent.name) && d.parent.args != nil:
			assign(d.parent.args[len(d.parent.args)-1], d.arg(0))
		case d.name == "set", d.name == "auth_request_set":
			assign(d.arg(0), d.arg(1))
		case strings.Contains(d.name, "set") && strings.HasPrefix(d.arg(0), "$"): // js_set, set_unescape_uri and the like
			assign(d.arg(0), anything)
		}
	}
	delete(c.assigned, "args") // guardQueries changes those lines
}

// mayBreakLine reports whether a variable may have a line break. An unknown one may.
func (c *nginxCache) mayBreakLine(name string, seen map[string]bool) bool {
	name = strings.ToLower(name)
	text, isAssigned := c.assigned[name]
	if !isAssigned {
		return !undecoded.MatchString(name)
	}
	if seen[name] {
		return false
	}
	seen[name] = true
	return slices.ContainsFunc(usedWith("", text), func(source string) bool { return c.mayBreakLine(source, seen) })
}

// inOneLine replaces the variables that may have a line break.
func (c *nginxCache) inOneLine(text string) string {
	return variableUse.ReplaceAllStringFunc(text, func(use string) string {
		if !c.mayBreakLine(strings.Trim(use, "${}"), map[string]bool{}) {
			return use
		}
		return prefixed(oneLine, use)
	})
}

// guardPath returns what may follow the origin's name in the place of a path.
func (c *nginxCache) guardPath(path string) string {
	if mappedPath.MatchString(path) {
		return path
	}
	if safePath.MatchString(path) {
		return c.inOneLine(path)
	}
	// A slash in the proxy_pass would double the one that the value usually has.
	name := fmt.Sprintf("$subak_path_%08x", crc32.ChecksumIEEE([]byte(path)))
	if !slices.ContainsFunc(c.http.own("map"), func(d *directive) bool { return d.arg(1) == name }) {
		c.edits.add(c.http.own("server")[0], "a path that does not begin with a slash would let a visitor prolong the origin's name",
			fmt.Sprintf(`map %[1]s %[2]s { volatile; "~[\r\n]" /; "~^([^/].*)" /$1; default %[1]s; }`, nginxWord(path), name))
	}
	return name
}

// guardQueries changes the lines of a server that set a request's method or query, which nginx does not escape. Any of
// the server's locations may lead to a limited one.
func (c *nginxCache) guardQueries(server *directive) {
	for _, d := range slices.Concat(server.all(), c.http.own("error_page"), c.http.own("proxy_method")) {
		if d.args == nil {
			continue
		}
		want, last := newDirective(d.name, slices.Clone(d.args)...), len(d.args)-1
		switch d.name {
		case "proxy_method", "try_files", "error_page": // the last two also find a query within a variable
			if !redirect.MatchString(d.args[last]) {
				want.args[last] = c.inOneLine(d.args[last])
			}
		case "rewrite":
			path, query, found := strings.Cut(d.arg(1), "?")
			if found && !redirect.MatchString(path) && d.arg(2) != "redirect" && d.arg(2) != "permanent" {
				want.args[1] = path + "?" + variableUse.ReplaceAllStringFunc(query, c.inOneLineUnlessCapture)
			}
		case "set":
			// set evaluates a map twice, and a map that finds a line break clears the captures. So there is only one map.
			if strings.EqualFold(d.arg(0), "$args") && c.inOneLine(d.arg(1)) != d.arg(1) {
				c.edits.replace(d, whyLineBreak, newDirective("set", "$subak_query", d.arg(1)).String(), "set $args $"+oneLine+"subak_query;")
			}
		}
		if want.String() != d.String() {
			c.edits.replace(d, whyLineBreak, want.String())
		}
	}
}

// inOneLineUnlessCapture leaves $1 to $9 alone, which a rewrite escapes itself.
func (c *nginxCache) inOneLineUnlessCapture(use string) string {
	if use[1] <= '9' {
		return use
	}
	return c.inOneLine(use)
}
