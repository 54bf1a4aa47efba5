package snippet

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"net/url"
	"slices"
	"strings"
)

// limitedLocation is a location whose requests go through the node.
type limitedLocation struct {
	*directive
	passes []pass // its own proxy_pass is the first
	anchor *directive
}

// outermost returns the location that stands directly in the server.
func (l limitedLocation) outermost() *directive {
	location := l.directive
	for location.parent.name == "location" {
		location = location.parent
	}
	return location
}

// readNginxCache reads nginx's main file. It fails, with the changes to make, if a setting would lose its effect.
func readNginxCache(path string) (c *nginxCache, err error) {
	c = &nginxCache{
		byText: map[string]*origin{}, values: map[string]bool{}, lines: map[string]bool{}, assigned: map[string]string{},
		edits: edits{at: map[*directive][]edit{}},
	}
	if c.http, c.originsFile, err = readNginx(path); err != nil {
		return nil, err
	}
	if err := c.readOrigins(); err != nil {
		return nil, err
	}
	c.readVariables()
	locations, err := c.limitedLocations()
	if err != nil {
		return nil, err
	}
	for _, l := range locations {
		for _, p := range l.passes {
			p.origin.Redirects = p.origin.Redirects && l.hasPlainRedirects()
		}
	}
	guarded := map[*directive]bool{}
	for _, l := range locations {
		if server := l.outermost().parent; !guarded[server] {
			guarded[server] = true
			c.guardQueries(server)
		}
		c.nameOrigins(l)
		c.keepHeaders(l)
		c.carryValues(l)
		c.keepRedirects(l)
		c.keepCacheKey(l)
		c.keepStalePages(l)
		c.storeNoRefusals(l)
		c.keepErrorPages(l)
	}
	for _, o := range c.Origins { // nginx needs the variables of an unused origin too
		for _, name := range usedWith(carried, o.text()) {
			c.values[name] = true
		}
	}
	return c, c.edits.refusal(c.http)
}

// limitedLocations returns the locations that name an origin, or that lie within a block with the site's include.
func (c *nginxCache) limitedLocations() (locations []limitedLocation, err error) {
	for _, d := range c.http.all() {
		passes := passesOf(d)
		switch {
		case d.name == "proxy_set_header" && d.arg(0) == "Subak-Site":
			return nil, fmt.Errorf("%s: this site has a second server of its own; remove that server and Subak's lines, and give the site its origin's proxy_pass again", d.place())
		case d.includesSite() && passesOf(d.parent) == nil:
			c.edits.replace(d, "the include belongs beside each proxy_pass")
		case passes != nil && isLimited(d, passes):
			l := limitedLocation{directive: d, anchor: passes[0]}
			if l.anchor.parent != d {
				l.anchor = l.anchor.parent
			}
			for _, line := range passes {
				p, err := c.passOf(d, line)
				if err != nil {
					return nil, err
				}
				l.passes = append(l.passes, p)
			}
			locations = append(locations, l)
		}
	}
	if locations == nil {
		return nil, errors.New(`no location is limited; add the line "include ` + nginxSiteFile + `;" beside each proxy_pass whose misses are to go through the node`)
	}
	return locations, nil
}

// passesOf returns the proxy_pass of a location, and those of its if and limit_except blocks.
func passesOf(location *directive) (passes []*directive) {
	if location.name != "location" {
		return nil
	}
	for _, block := range slices.Concat([]*directive{location}, location.own("if"), location.own("limit_except")) {
		passes = append(passes, block.own("proxy_pass")...)
	}
	return passes
}

func isLimited(location *directive, passes []*directive) bool {
	for block := range location.outwards() {
		if slices.ContainsFunc(block.block, (*directive).includesSite) {
			return true
		}
	}
	return slices.ContainsFunc(passes, func(d *directive) bool { return namedOrigin.MatchString(d.arg(0)) })
}

func (c *nginxCache) nameOrigins(l limitedLocation) {
	if !slices.ContainsFunc(l.block, (*directive).includesSite) {
		c.edits.add(l.anchor, "without the include, visitors could write Subak's headers", "include "+nginxSiteFile+";")
	}
	for _, p := range l.passes {
		why := "the request goes through the node, to an origin that has this location's settings"
		if p.arg(0) == "http://"+p.origin.Name+p.path {
			why = "a visitor could choose another origin with this path"
		}
		if to := "http://" + p.origin.Name + c.guardPath(p.path); to != p.arg(0) {
			c.edits.replace(p.directive, why, newDirective("proxy_pass", to).String())
		}
	}
	for _, d := range l.block {
		if isForOrigin(d.name) {
			c.edits.replace(d, "this line moves to the origin, because here it would apply to the node")
		}
	}
}

// inherit repeats the inherited directives with a name, which a new one in the location would cancel.
func (c *nginxCache) inherit(l limitedLocation, name string) {
	for _, d := range l.effective(name) {
		if d.parent != l.directive {
			c.edits.add(l.anchor, "a location with its own "+name+" inherits none", d.String())
		}
	}
}

// keepHeaders keeps the headers that the location inherits, and those that name the origin.
func (c *nginxCache) keepHeaders(l limitedLocation) {
	var headers []*directive
	for block := range l.outwards() {
		if headers = slices.DeleteFunc(block.own("proxy_set_header"), isSubaksHeader); len(headers) > 0 {
			break
		}
	}
	host, port := l.passes[0].origin.hostAndPort()
	spelled := strings.NewReplacer("$proxy_host", host, "${proxy_host}", host, "$proxy_port", port, "${proxy_port}", port)
	for _, d := range l.own("proxy_set_header") {
		if isSubaksHeader(d) {
			headers = append(headers, d)
		}
	}
	for _, d := range headers {
		safe := rewritten(d, c.inOneLine)
		want := rewritten(safe, spelled.Replace).String()
		if strings.EqualFold(d.arg(0), "Host") && d.arg(1) == "$proxy_host" { // the second server replaces that
			want = d.String()
		}
		switch {
		case d.parent != l.directive:
			c.edits.add(l.anchor, "a location with its own proxy_set_header inherits none, and the include has some", want)
		case safe.String() != d.String():
			c.edits.replace(d, whyLineBreak, want)
		case want != d.String():
			c.edits.replace(d, "$proxy_host and $proxy_port no longer describe the origin", want)
		}
	}
}

func isSubaksHeader(d *directive) bool {
	return d.arg(0) == timeoutHeader || strings.HasPrefix(d.arg(0), valueHeader(""))
}

// hostAndPort returns the values that $proxy_host and $proxy_port have for an origin.
func (o *origin) hostAndPort() (host, port string) {
	scheme, rest, _ := strings.Cut(uncarry(o.URL), "://")
	if strings.HasPrefix(rest, "unix:") {
		return "localhost", ""
	}
	host, _, _ = strings.Cut(cmp.Or(rest, scheme), "/")
	usual := "80"
	if scheme == "https" {
		usual = "443"
	}
	return strings.TrimSuffix(host, ":"+usual), cmp.Or((&url.URL{Host: host}).Port(), usual)
}

func (l limitedLocation) setsHeader(name string) bool {
	return slices.ContainsFunc(l.own("proxy_set_header"), func(d *directive) bool { return strings.EqualFold(d.arg(0), name) })
}

// carryValues sends the variables that choose an origin or one of its servers, so that each choice is made only once.
func (c *nginxCache) carryValues(l limitedLocation) {
	const why = "the second pass needs the value that the variable has in the site"
	for _, p := range l.passes {
		uses := p.origin.text()
		for _, group := range c.groupsOf(p.origin) {
			for _, hash := range group.own("hash") {
				want := rewritten(hash, carry).String()
				uses += want
				if want != hash.String() {
					c.edits.replace(hash, why, want)
				}
			}
		}
		for _, name := range usedWith(carried, uses) {
			c.values[name] = true
			if !l.setsHeader(valueHeader(name)) {
				c.edits.add(l.anchor, why, newDirective("proxy_set_header", valueHeader(name), c.inOneLine("$"+name)).String())
			}
		}
	}
}

// hasPlainRedirects reports whether the default proxy_redirect of the location, and of no other, replaces the origin's name by "/".
func (l limitedLocation) hasPlainRedirects() bool {
	isPass := func(d *directive) bool { return d.name == "proxy_pass" && d != l.passes[0].directive }
	return l.effective("proxy_redirect") == nil && l.passes[0].path == "" && !l.passes[0].origin.IsVariable() &&
		!slices.ContainsFunc(l.all(), isPass) && l.parent.effective("proxy_pass") == nil
}

// keepRedirects spells out the default proxy_redirect, which nginx derives from the proxy_pass.
func (c *nginxCache) keepRedirects(l limitedLocation) {
	const why = "the default proxy_redirect no longer knows the origin's URL"
	p := l.passes[0]
	if p.origin.Redirects || p.origin.IsVariable() || strings.Contains(p.path, "$") {
		return
	}
	want := newDirective("proxy_redirect", p.origin.URL+"/", "/").String()
	if p.path != "" {
		want = newDirective("proxy_redirect", p.origin.URL+p.path, strings.TrimPrefix(strings.TrimPrefix(l.args[len(l.args)-1], "="), "^~")).String()
	}
	// A nested location inherits the default of the location around it.
	if l.effective("proxy_redirect") == nil && l.parent.effective("proxy_pass") == nil {
		c.edits.add(l.anchor, why, want)
	}
	for _, d := range l.own("proxy_redirect") {
		if d.arg(0) == "default" {
			c.edits.replace(d, why, want)
		}
	}
}

// keepCacheKey keeps apart the pages of the origins that a variable chooses, which all have one name.
func (c *nginxCache) keepCacheKey(l limitedLocation) {
	const why = "the origins that a variable chooses would get each other's pages"
	var chosen string
	for _, p := range l.passes {
		if p.origin.IsVariable() {
			chosen += uncarry(p.origin.URL) + " "
		}
	}
	if chosen == "" || l.effective("proxy_cache") == nil || l.says("proxy_cache", "off") {
		return
	}
	keys := l.effective("proxy_cache_key")
	key := "$proxy_host$request_uri $uri$is_args$args" // the default has the URL as a rewrite has left it
	if keys != nil {
		key = keys[0].arg(0)
	}
	if !strings.Contains(key, "proxy_host") && !strings.Contains(key, "proxy_port") || strings.HasPrefix(key, chosen) {
		return
	}
	want := newDirective("proxy_cache_key", chosen+key).String()
	if l.own("proxy_cache_key") != nil {
		c.edits.replace(keys[0], why, want)
	} else {
		c.edits.add(l.anchor, why, want)
	}
}

func (c *nginxCache) keepStalePages(l limitedLocation) {
	const name = "proxy_cache_use_stale"
	c.inherit(l, name)
	if l.says(name, "error", "timeout") && !l.says(name, "invalid_header") {
		c.edits.add(l.anchor, "the node reports a failed origin with an invalid header", name+" invalid_header;")
	}
}

func (c *nginxCache) storeNoRefusals(l limitedLocation) {
	stores := l.says("proxy_ignore_headers", "cache-control") && l.says("proxy_cache_valid", "any", "429", "503")
	if stores && !l.says("proxy_no_cache", "$subak_refusal") {
		c.inherit(l, "proxy_no_cache")
		c.edits.add(l.anchor, "the site ignores Cache-Control, and would store the node's refusals", "proxy_no_cache $subak_refusal;")
	}
}

// timeoutHeader names the location at which the site continues if the origin has timed out.
const timeoutHeader = "Subak-Timeout"

// keepErrorPages leads a timeout of the origin to the site's error_page. proxy_intercept_errors would do that too, but
// would also replace the origin's own error pages.
func (c *nginxCache) keepErrorPages(l limitedLocation) {
	const why = "error_page does not apply to a timeout that the second pass reports"
	if !l.says("error_page", "504") || l.says("proxy_intercept_errors", "on") || l.setsHeader(timeoutHeader) {
		return
	}
	server, lines := l.outermost().parent, ""
	for _, d := range l.effective("error_page") {
		if d.parent.name == "location" {
			lines += rewritten(d, c.inOneLine).String() + " "
		}
	}
	name := "@subak-timeout"
	if lines != "" {
		for _, d := range l.effective("recursive_error_pages") {
			lines += d.String() + " "
		}
		name = fmt.Sprintf("%s-%08x", name, crc32.ChecksumIEEE([]byte(lines)))
	}
	c.edits.add(l.anchor, why, newDirective("proxy_set_header", timeoutHeader, name).String())
	if locations := server.own("location"); !slices.ContainsFunc(locations, func(d *directive) bool { return d.arg(0) == name }) {
		c.edits.add(locations[0], why, "location "+name+" { "+lines+"return 504; }")
	}
}
