//go:build linux && frontends

package frontends

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// linesToCopy returns the patterns of the directives that the nginx guide copies into the new location.
func linesToCopy(t *testing.T) (patterns []string) {
	t.Helper()
	_, below, _ := strings.Cut(readFile(t, nginxGuide), "\n| Copy |")
	table, _, _ := strings.Cut(below, "\n\n")
	for _, row := range strings.Split(table, "\n")[1:] {
		for _, span := range codeSpan.FindAllStringSubmatch(strings.Split(row, "|")[1], -1) {
			patterns = append(patterns, span[1])
		}
	}
	if patterns == nil {
		t.Fatalf("%s has no table of lines to copy", nginxGuide)
	}
	return patterns
}

// copiedLines returns those lines of a location that the guide lists. Each line must be one directive.
func copiedLines(t *testing.T, location string) (copied string) {
	t.Helper()
	patterns := linesToCopy(t)
	for line := range strings.Lines(location) {
		name := strings.TrimSuffix(strings.Fields(line)[0], ";")
		if slices.ContainsFunc(patterns, func(pattern string) bool { matched, _ := path.Match(pattern, name); return matched }) {
			copied += line
		}
	}
	return copied
}

// ownLocation is a location that responds to some requests itself.
type ownLocation struct {
	name             string // of its server, and the key of its visits
	server, location string
	visits           []pageVisit // at most one reaches the origin, and it is the last
}

func ownLocations() []ownLocation {
	const trustsBalancer = "set_real_ip_from 127.0.0.1;\nreal_ip_header X-Forwarded-For;\n"
	const stranger = "X-Forwarded-For: 198.51.100.7"
	admitted := pageVisit{url: "/", status: 200}
	with := func(status int, header string) pageVisit {
		return pageVisit{url: "/", headers: []string{header}, status: status}
	}
	at := func(status int, url string) pageVisit { return pageVisit{url: url, status: status} }
	return []ownLocation{
		{"denied", "", trustsBalancer + "deny 198.51.100.7;\n", []pageVisit{with(403, stranger), with(200, fromOffice)}},
		{"allowed", "", trustsBalancer + "allow 192.0.2.10;\ndeny all;\n", []pageVisit{with(403, stranger), with(200, fromOffice)}},
		{"recursive", "", trustsBalancer + "real_ip_recursive on;\ndeny 198.51.100.7;\n", []pageVisit{with(403, stranger+", 127.0.0.1"), admitted}},
		{"internal", "location /public { rewrite ^ / last; }", "internal;\n", []pageVisit{at(404, "/"), at(200, "/public")}},
		{"referer", "", "valid_referers none server_names;\nif ($invalid_referer) { return 403; }\n", []pageVisit{with(403, "Referer: http://other.example/"), admitted}},
		{
			"signed", "", "secure_link $arg_hash;\nsecure_link_md5 secret;\nif ($secure_link = '') { return 403; }\n",
			[]pageVisit{at(403, "/?hash=wrong"), at(200, "/?hash=Xr4ilOzQ4PCOq3aQ0qbuaQ")},
		},
		{"browser", "", "modern_browser unlisted;\nancient_browser Mosaic;\nif ($ancient_browser) { return 403; }\n", []pageVisit{with(403, "User-Agent: Mosaic"), admitted}},
		{
			"variable", "", "set $closed 1;\nif ($arg_open) { set $closed 0; }\nif ($closed) { return 503; }\n",
			[]pageVisit{at(503, "/"), at(200, "/?open=1")},
		},
		{"moved", "", "rewrite ^/old$ /new permanent;\nabsolute_redirect off;\nexpires max;\n", []pageVisit{at(301, "/old"), admitted}},
		{"port", "", "rewrite ^/old$ /new redirect;\nport_in_redirect off;\n", []pageVisit{at(302, "/old"), admitted}},
		{"text", "", "if ($arg_ping) { return 200 pong; }\ndefault_type text/html;\ncharset utf-8;\n", []pageVisit{at(200, "/?ping=1"), admitted}},
		{"version", "", "if ($arg_old) { return 410; }\nserver_tokens off;\n", []pageVisit{at(410, "/?old=1"), admitted}},
		{
			"pages", "location /first { error_page 404 /second; return 404; } location /second { return 410; }",
			"if ($arg_old) { return 403; }\nerror_page 403 /first;\nrecursive_error_pages on;\n", []pageVisit{at(410, "/?old=1"), admitted},
		},
		{"access-lua", "", "access_by_lua_block { if ngx.var.arg_bot then ngx.exit(403) end }\n", []pageVisit{at(403, "/?bot=1"), admitted}},
		{"rewrite-lua", "", "rewrite_by_lua_block { if ngx.var.arg_bot then ngx.exit(403) end }\n", []pageVisit{at(403, "/?bot=1"), admitted}},
		{"logged", "", trustsBalancer + "deny 198.51.100.7;\naccess_log access.txt;\nerror_log errors.txt;\n", []pageVisit{with(403, stranger), admitted}},
		{"mirrored", "mirror /copy; location /copy { log_subrequest on; access_log copies.txt; return 204; }", "", []pageVisit{admitted}},
	}
}

// nginxOwnLocations has a server for each of [ownLocations], changed as the guide says.
type nginxOwnLocations struct {
	nginx
	withoutSubak bool
}

func (n nginxOwnLocations) install(t *testing.T, m *machine) []string {
	var text string
	if !n.withoutSubak {
		text = m.snippet(t, "nginx", "--module", m.writeModule(t, "nginx"))
	}
	added := operator.LinesToAdd(text)
	text += fmt.Sprintf(nginxSite, "")
	for _, l := range ownLocations() {
		locations := "location / {\n" + l.location + nginxPass + "}"
		if !n.withoutSubak {
			copied := copiedLines(t, l.location)
			if strings.Contains(l.server, "mirror") {
				copied += codeAfter(t, nginxGuide, "inherits a `mirror`")[0]
			}
			locations = operator.NginxLimited(added, copied, l.location+nginxPass)
		}
		text += fmt.Sprintf("server { listen %s; server_name %s.example;\n%s\n%s\n}\n", siteAddress, l.name, l.server, locations)
	}
	return n.command(t, m, operator.NginxLua(""), text)
}

// Each location has a key that is admitted once, so its last visit fails if an earlier one was counted.
func TestRecipeForNginxKeepsWhatALocationDoesBeforeItsOrigin(t *testing.T) {
	shared, site, oncePerKey := newComputer(t), nginxOwnLocations{nginx: nginx{workers: 1}}, policy{limit: 1000, each: 1}
	c := newCluster(t, shared, withProxy("nginx-1", site), 1, oncePerKey)
	c.launch(t)
	after := c.machines[0]
	fetched := 0
	must(t, after.proxy.Await(t.Context(), "an admitted request", paced(func() bool {
		fetched++
		return after.visit(pageVisit{host: "text.example", url: "/", headers: []string{fmt.Sprint(keyHeader, ": ", fetched)}}, nil).StatusCode == 200
	})))
	site.withoutSubak = true
	c = newCluster(t, shared, withProxy("nginx-1", site), 1, oncePerKey)
	c.launch(t)
	before := c.machines[0]
	for _, l := range ownLocations() {
		t.Run(l.name, func(t *testing.T) {
			for i := range l.visits {
				l.visits[i].host = l.name + ".example"
				l.visits[i].headers = append(l.visits[i].headers, keyHeader+": "+l.name)
			}
			wantSameResponses(t, before, after, l.visits)
		})
	}

	// The only worker has logged all earlier requests when it responds to another.
	wantSameResponses(t, before, after, []pageVisit{{host: "internal.example", url: "/", status: 404}})
	for _, log := range []string{"access.txt", "errors.txt", "copies.txt"} {
		got, want := readFile(t, after.Path(log)), readFile(t, before.Path(log))
		if want == "" || strings.Count(got, "\n") != strings.Count(want, "\n") {
			t.Errorf("%s:\ngot  %s\nwant %s", log, got, want)
		}
	}
}
