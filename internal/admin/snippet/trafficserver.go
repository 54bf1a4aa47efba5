package snippet

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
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
	// secondRules has the settings of each rule for the second pass, by its host.
	secondRules map[string][]record
	splitRules  []remapRule         // the rules that name one of those
	siteRules   []remapRule         // all rules for the first pass
	anchors     map[string][]record // of the YAML that has been read
}

func (w *writer) trafficServer(c cachePlan) (trafficServerPlan, error) {
	t := &trafficServerFiles{cachePlan: c, directory: cmp.Or(w.From, "/etc/trafficserver")}
	t.secondRules, t.anchors = map[string][]record{}, map[string][]record{}
	if _, err := readSource(t.path("remap.config")); err != nil {
		return trafficServerPlan{}, err
	}
	t.checkRules("remap.config", 0)
	t.checkSplitRules()
	for _, l := range t.lines("plugin.config") {
		t.checkGlobalPlugin(l)
	}
	ofVersion10 := t.records("records.yaml")
	records := append(t.records("records.config"), ofVersion10...)
	for _, s := range records {
		t.checkRecord(s)
	}
	file := func(name, usual string) string {
		return cmp.Or(applying(records, "proxy.config."+name).value, usual)
	}
	parentFile := file("http.parent_proxy.file", "parent.config")
	t.checkParents(parentFile)
	if len(ofVersion10) > 0 {
		t.checkEarlyLookups(ofVersion10, file("cache.control.filename", "cache.config"), parentFile)
	}
	t.checkStrategies(file("url_remap.strategies.filename", "strategies.yaml"), map[string]bool{})
	for _, l := range t.lines(file("ssl.servername.filename", "sni.yaml")) {
		if strings.Contains(l.text(), "client_sni_policy") {
			t.found.refuse(l, "the second pass has no TLS name from the visitor; set proxy.config.ssl.client.sni_policy in the site's rule of remap.config instead")
		}
	}
	t.checkInstallation()
	t.checkSecondPort(applying(records, serverPorts))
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

// filesAt returns the files of a directory that match a pattern, or else the name of a file.
func (t *trafficServerFiles) filesAt(name, pattern string) []string {
	inDirectory, _ := filepath.Glob(filepath.Join(t.path(name), pattern)) // a bad pattern is no directory
	if info, err := os.Stat(t.path(name)); err != nil || !info.IsDir() {
		return []string{name}
	}
	for i, path := range inDirectory {
		inDirectory[i] = filepath.Join(name, filepath.Base(path))
	}
	return inDirectory
}

// read returns nil for a file that is absent, which Traffic Server allows.
func (t *trafficServerFiles) read(name string) *File {
	f, err := readSource(t.path(name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.errs = append(t.errs, err)
	}
	return f
}

func (t *trafficServerFiles) lines(name string) (lines []span) {
	f := t.read(name)
	if f == nil {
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

const sniPolicy = "proxy.config.ssl.client.sni_policy"

const whyNoProxyProtocol = "the PROXY header would have the node's address, so let the origin read X-Forwarded-For instead"

func sendsProxyProtocol(name, value string) bool {
	return name == "proxy.config.http.proxy_protocol_out" && value != "-1"
}

func (t *trafficServerFiles) checkRecord(s record) {
	switch {
	case sendsProxyProtocol(s.name, s.value):
		t.found.rewrite(s, s.value, "-1", whyNoProxyProtocol)
	case s.name == "proxy.config.http.no_dns_just_forward_to_parent" && s.value != "0":
		t.found.rewrite(s, s.value, "0", "this would forbid the connection to the node; go_direct=false in parent.config also keeps requests from going direct")
	case s.name == sniPolicy && s.value == "server_name":
		t.found.rewrite(s, s.value, "host", "the second pass has no TLS name from the visitor")
	case s.name == serverPorts:
		t.checkOutgoingOptions(s)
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
