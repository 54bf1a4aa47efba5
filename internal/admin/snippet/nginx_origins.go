package snippet

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Behind nginx's cache, a location names its origin: proxy_pass http://subak_NAME leads to the node, and the one second
// server continues at its location @subak_NAME. So nginx chooses a location only once, whatever the URL.
//
// This file finds the origin that each proxy_pass needs. nginx_sites.go and nginx_lines.go find the lines that must change with it.

// carried begins the name of a variable that has the value which another variable had in the first pass.
const carried = "subak_value_"

var (
	namedOrigin = regexp.MustCompile(`^http://(subak_\w+)([/$].*)?$`)
	fixedURL    = regexp.MustCompile(`^(\w+://(?:unix:[^:$]*:?|[^/$]*))(/[^$]*)?$`)
	variableUse = regexp.MustCompile(`\$(?:\{(\w+)\}|(\d|\w+))`)
	nameParts   = regexp.MustCompile(`[a-z0-9]+`)
)

// origin is a location of the second server.
type origin struct {
	Name, URL string
	lines     []*directive // without proxy_pass
	// Redirects says that all its sites have the default proxy_redirect, and a proxy_pass without a path. The second
	// server then replaces its URL by its name in a Location header, where those sites expect it.
	Redirects bool
}

func (o *origin) text() string {
	lines := []string{newDirective("proxy_pass", o.URL).String()}
	for _, d := range o.lines {
		lines = append(lines, d.String())
	}
	slices.Sort(lines[1:])
	return strings.Join(lines, " ")
}

// IsVariable reports whether each request may go to another address.
func (o *origin) IsVariable() bool { return strings.Contains(o.URL, "$") }

// pass is a proxy_pass of a limited location.
type pass struct {
	*directive
	origin *origin
	path   string // what follows the origin in the URL
}

// nginxCache is the configuration of an nginx, with the changes that it needs.
type nginxCache struct {
	http, originsFile *directive
	Origins           []*origin
	byText            map[string]*origin
	values            map[string]bool   // the variables that are carried to the second pass
	lines             map[string]bool   // the variables that are used without line breaks
	assigned          map[string]string // all that the configuration assigns to each variable
	edits             edits
}

// Values returns the names of the carried variables.
func (c *nginxCache) Values() []string { return slices.Sorted(maps.Keys(c.values)) }

// Filters returns the lines that keep the filters of the block http from running twice. nginx may lack the others' modules.
func (c *nginxCache) Filters() (lines []string) {
	for _, d := range []*directive{
		newDirective("add_after_body", ""), newDirective("add_before_body", ""), newDirective("charset", "off"),
		newDirective("gunzip", "off"), newDirective("mirror", "off"), newDirective("proxy_cookie_flags", "off"),
		newDirective("ssi", "off"), newDirective("sub_filter", "<subak>", "<subak>"), newDirective("userid", "off"),
	} {
		if c.http.own(d.name) != nil {
			lines = append(lines, d.String())
		}
	}
	return lines
}

// isForOrigin reports whether a directive concerns the connection to an origin, and so belongs to the second pass.
func isForOrigin(name string) bool {
	const others = "proxy_bind proxy_http_version proxy_connect_timeout proxy_read_timeout proxy_send_timeout proxy_socket_keepalive"
	return strings.HasPrefix(name, "proxy_ssl_") || strings.HasPrefix(name, "proxy_next_upstream") || slices.Contains(strings.Fields(others), name)
}

func isForResolver(name string) bool { return name == "resolver" || name == "resolver_timeout" }

// readOrigins reads the origins that the operator has named.
func (c *nginxCache) readOrigins() error {
	for _, l := range c.originsFile.block {
		name, named := strings.CutPrefix(l.arg(0), "@")
		if l.name != "location" || !named || !namedOrigin.MatchString("http://"+name) || len(l.own("proxy_pass")) != 1 {
			return fmt.Errorf("%s: this file has only locations such as: location @subak_shop { proxy_pass https://192.0.2.7; }", l.place())
		}
		o := &origin{Name: name, Redirects: true}
		for _, d := range l.block {
			switch {
			case d.name == "proxy_pass":
				o.URL = d.arg(0)
			case isForOrigin(d.name), isForResolver(d.name), d.name == "proxy_request_buffering":
				o.lines = append(o.lines, d)
			default:
				return fmt.Errorf("%s: %s does not concern the connection to the origin; move it to the locations that pass to %s", d.place(), d.name, name)
			}
		}
		c.addOrigin(o)
	}
	return nil
}

func (c *nginxCache) addOrigin(o *origin) {
	c.Origins = append(c.Origins, o)
	c.byText[o.text()] = o
}

func (c *nginxCache) originNamed(name string) *origin {
	if i := slices.IndexFunc(c.Origins, func(o *origin) bool { return o.Name == name }); i >= 0 {
		return c.Origins[i]
	}
	return nil
}

// passOf returns where a proxy_pass must lead. If the origin that it names lacks one of the location's settings, that is
// another origin, because other locations may share the first.
func (c *nginxCache) passOf(location, d *directive) (pass, error) {
	p, want := pass{directive: d}, &origin{URL: d.arg(0), Redirects: true}
	if found := namedOrigin.FindStringSubmatch(want.URL); found != nil {
		p.origin, p.path = c.originNamed(found[1]), found[2]
		if p.origin == nil {
			return p, fmt.Errorf("%s: %s has no location @%s; add it, with the origin's proxy_pass", d.place(), c.originsFile.file, found[1])
		}
		want.URL, want.lines = p.origin.URL, slices.Clone(p.origin.lines)
	} else if found := fixedURL.FindStringSubmatch(want.URL); found != nil {
		want.URL, p.path = found[1], found[2]
	}
	want.lines = c.settingsOf(location, want)
	want.URL = carry(want.URL)
	if p.origin == nil || p.origin.text() != want.text() {
		p.origin = cmp.Or(c.byText[want.text()], want)
	}
	if p.origin.Name == "" {
		want.Name = c.freeName(want.URL)
		c.addOrigin(want)
		c.edits.add(c.originsFile, "the second server needs these origins", "location @"+want.Name+" { "+want.text()+" }")
	}
	return p, nil
}

// settingsOf returns the lines that an origin needs for a location: the location's own, then the origin's, then inherited ones.
func (c *nginxCache) settingsOf(location *directive, o *origin) (lines []*directive) {
	levels := []*directive{location, {block: o.lines}}
	levels = slices.AppendSeq(levels, location.parent.outwards())
	from := map[string]*directive{}
	for i, level := range levels {
		for _, d := range level.block {
			resolves := isForResolver(d.name) && o.IsVariable()
			isNeeded := isForOrigin(d.name) || resolves || i == 1
			if from[d.name] = cmp.Or(from[d.name], level); from[d.name] != level || !isNeeded {
				continue
			}
			// The second server inherits from http too.
			if line := rewritten(d, carry); level != c.http || line.String() != d.String() {
				lines = append(lines, line)
			}
		}
	}
	// nginx tries another server of a group only with a body that it has kept.
	const buffering = "proxy_request_buffering"
	if c.groupsOf(o) != nil && !location.says(buffering, "off") && (&directive{block: lines}).own(buffering) == nil {
		lines = append(lines, newDirective(buffering, "on"))
	}
	return lines
}

// groupsOf returns the upstream blocks with several servers that an origin may lead to.
func (c *nginxCache) groupsOf(o *origin) (groups []*directive) {
	_, host, _ := strings.Cut(o.URL, "://")
	for _, u := range c.http.own("upstream") {
		if named := o.IsVariable() || strings.EqualFold(u.arg(0), host); named && len(u.own("server")) > 1 {
			groups = append(groups, u)
		}
	}
	return groups
}

// freeName derives a name from a URL. It is short enough for the default size of nginx's hash buckets.
func (c *nginxCache) freeName(url string) string {
	const lengthMax = 32
	_, host, _ := strings.Cut(url, "://")
	words := nameParts.FindAllString(strings.ToLower(uncarry(cmp.Or(host, url))), -1)
	base := "subak_" + strings.Join(words, "_")
	base = base[:min(len(base), lengthMax)]
	name := base
	for i := 2; c.originNamed(name) != nil; i++ {
		name = fmt.Sprint(base, "_", i)
	}
	return name
}

// rewritten returns a copy of a directive with changed arguments.
func rewritten(d *directive, change func(string) string) *directive {
	line := newDirective(d.name)
	for _, arg := range d.args {
		line.args = append(line.args, change(arg))
	}
	return line
}

// carry replaces the variables that the second pass may see otherwise than the first.
func carry(text string) string {
	return variableUse.ReplaceAllStringFunc(text, func(use string) string {
		name := strings.Trim(use, "${}")
		if strings.HasPrefix(name, carried) || slices.Contains([]string{"host", "remote_addr", "binary_remote_addr", "proxy_host", "proxy_port"}, name) {
			return use
		}
		return prefixed(carried, use)
	})
}

// prefixed returns the use of a variable with a prefix before its name.
func prefixed(prefix, use string) string {
	name := strings.Trim(use, "${}")
	if name[0] <= '9' { // a letter may follow $1
		return "${" + prefix + name + "}"
	}
	return strings.Replace(use, name, prefix+name, 1)
}

// uncarry is the inverse of carry.
func uncarry(text string) string {
	return variableUse.ReplaceAllStringFunc(text, func(use string) string {
		if name, ok := strings.CutPrefix(strings.Trim(use, "${}"), carried); ok && name != "" && name[0] <= '9' {
			return "$" + name
		}
		return strings.Replace(use, carried, "", 1)
	})
}

// usedWith returns the names of the variables that a text uses with a prefix.
func usedWith(prefix, text string) (names []string) {
	for _, use := range variableUse.FindAllString(text, -1) {
		if name, ok := strings.CutPrefix(strings.Trim(use, "${}"), prefix); ok && name != "" {
			names = append(names, name)
		}
	}
	return names
}

// valueHeader returns the header that carries a variable. The node drops such a header if it has an underscore.
func valueHeader(variable string) string {
	return "Subak-Value-" + strings.ReplaceAll(variable, "_", "-")
}
