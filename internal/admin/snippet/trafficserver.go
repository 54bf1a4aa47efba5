package snippet

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// trafficServerPlan is the template data of Traffic Server.
type trafficServerPlan struct {
	cachePlan
	Secret string
}

// trafficServerFiles finds the conflicts in a directory of Traffic Server.
type trafficServerFiles struct {
	cachePlan
	directory string
	found     conflicts
	errs      []error
	rules     []string // the type and both URLs of each rule for the second pass
}

func (w *writer) trafficServer(c cachePlan) (trafficServerPlan, error) {
	t := &trafficServerFiles{cachePlan: c, directory: cmp.Or(w.From, "/etc/trafficserver")}
	if _, err := readSource(t.path("remap.config")); err != nil {
		return trafficServerPlan{}, err
	}
	t.checkRules("remap.config", 0)
	for _, l := range t.lines("plugin.config") {
		t.checkGlobalPlugin(l)
	}
	for _, l := range t.lines("records.config") {
		t.checkRecord(l)
	}
	for _, l := range t.lines("parent.config") {
		if regexp.MustCompile(`\b(src_ip|iport)=`).MatchString(l.text()) {
			t.found.refuse(l, "the second pass chooses the parent, and sees neither the visitor's address nor port; select the rule by its destination")
		}
	}
	for _, l := range t.lines("sni.yaml") {
		if strings.Contains(l.text(), "client_sni_policy") {
			t.found.refuse(l, "the second pass has no TLS name from the visitor; set proxy.config.ssl.client.sni_policy in the site's rule of remap.config instead")
		}
	}
	t.checkInstallation()
	return trafficServerPlan{c, rand.Text()}, errors.Join(append(t.errs, t.found.err())...)
}

func (t *trafficServerFiles) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(t.directory, name)
}

// configLine matches a line that is no comment, with the lines that continue it after a backslash.
var configLine = regexp.MustCompile(`(?m)^[ \t]*([^#\s](?:.*\\\r?\n)*.*)`)

// lines returns the lines of a file, which Traffic Server lets be absent.
func (t *trafficServerFiles) lines(name string) (lines []span) {
	f, err := readSource(t.path(name))
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			t.errs = append(t.errs, err)
		}
		return nil
	}
	for _, at := range configLine.FindAllStringSubmatchIndex(f.Text, -1) {
		lines = append(lines, span{f, at[2], at[3]})
	}
	return lines
}

func wordsOf(l span) []string {
	return slices.DeleteFunc(strings.Fields(l.text()), func(word string) bool { return word == `\` })
}

const whyNoProxyProtocol = "the PROXY header would have the node's address, so let the origin read X-Forwarded-For instead"

func sendsProxyProtocol(name, value string) bool {
	return name == "proxy.config.http.proxy_protocol_out" && value != "-1"
}

func (t *trafficServerFiles) checkRecord(l span) {
	words := wordsOf(l)
	if len(words) < 4 {
		return
	}
	start := strings.Join(words[:3], " ")
	switch name, value := words[1], words[3]; {
	case sendsProxyProtocol(name, value):
		t.found.replace(l, "", whyNoProxyProtocol)
	case name == "proxy.config.http.no_dns_just_forward_to_parent" && value != "0":
		t.found.replace(l, start+" 0", "this would forbid the connection to the node; go_direct=false in parent.config also keeps requests from going direct")
	case name == "proxy.config.ssl.client.sni_policy" && value == "server_name":
		t.found.replace(l, start+" host", "the second pass has no TLS name from the visitor")
	case name == "proxy.config.http.server_ports":
		t.checkPorts(l, start, words[3:])
	}
}

// checkPorts wants an outgoing address at the port of the second pass, which connects to the origins.
func (t *trafficServerFiles) checkPorts(l span, start string, ports []string) {
	outgoing := regexp.MustCompile(`:ip-out=(\[[^\]]*\]|[^:, ]*)`).FindString(l.text())
	second := fmt.Sprint(t.Origins.Port(), ":")
	if i := slices.IndexFunc(ports, func(p string) bool { return strings.HasPrefix(p, second) }); i >= 0 && outgoing != "" && !strings.Contains(ports[i], ":ip-out=") {
		ports[i] += outgoing
		t.found.replace(l, start+" "+strings.Join(ports, " "), "the second pass connects to the origins, so its port needs the outgoing address")
	}
}

// checkGlobalPlugin finds plugins that would edit or judge a request again, now as one from the node.
func (t *trafficServerFiles) checkGlobalPlugin(l span) {
	words := wordsOf(l)
	if len(words) == 0 {
		return
	}
	switch plugin := filepath.Base(words[0]); {
	case plugin == "header_rewrite.so":
		for _, name := range words[1:] {
			t.checkGlobalRewrites(name)
		}
	case loadsSnippet(l):
	case slices.Contains([]string{"tslua.so", "authproxy.so", "esi.so"}, plugin):
		t.found.refuse(l, "this plugin would run in both passes; load it in the rules of remap.config instead, with @plugin="+plugin)
	}
}

// checkGlobalRewrites wants each rule of a file to exclude the second pass. A rule is its conditions and then its operators.
func (t *trafficServerFiles) checkGlobalRewrites(name string) {
	const why = "this rule would run in both passes"
	guard := fmt.Sprintf("cond %%{INBOUND:LOCAL-PORT} =%d [NOT]", t.Origins.Port())
	lines := t.lines(name)
	isCondition := func(i int) bool { return strings.HasPrefix(lines[i].text(), "cond") }
	isGuard := func(i int) bool { return i < len(lines) && strings.Join(wordsOf(lines[i]), " ") == guard }
	for i, l := range lines {
		switch startsRule := i == 0 || isCondition(i) && !isCondition(i-1); {
		case strings.Contains(l.text(), "_HOOK}") && isCondition(i):
			if !isGuard(i + 1) {
				t.found.replace(l, l.text()+"\n"+guard, why)
			}
		case startsRule && !isGuard(i):
			t.found.replace(l, guard+"\n"+l.text(), why)
		}
	}
}
