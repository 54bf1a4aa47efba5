package snippet

import (
	"regexp"
	"strings"
)

// The second pass chooses the parent, and its only client is the node.

const whyNoAddressHash = "this would hash the node's address, so one parent would get every miss"

func (t *trafficServerFiles) checkParents(name string) {
	byFirstPass := regexp.MustCompile(`(?i)(^|\s)(src_ip|iport|internal|tag)\s*=`)
	byAddress := regexp.MustCompile(`(?i)(?:^|\s)round_robin\s*=\s*"?(true)\b`)
	for _, l := range t.lines(name) {
		if byFirstPass.MatchString(l.text()) {
			t.found.refuse(l, "the second pass chooses the parent, and does not see where a request came from; select the rule by its destination")
		}
		if at := byAddress.FindStringSubmatchIndex(l.text()); at != nil {
			t.found.replace(span{l.file, l.start + at[2], l.start + at[3]}, "strict", whyNoAddressHash)
		}
	}
}

// checkStrategies reads a file, or those of a directory. Traffic Server takes a comment "#include FILE" for a directive.
func (t *trafficServerFiles) checkStrategies(name string, seen map[string]bool) {
	for _, file := range t.filesAt(name, "*.yaml") {
		if seen[t.path(file)] {
			continue
		}
		seen[t.path(file)] = true
		f := t.read(file)
		if f == nil {
			continue
		}
		for _, include := range regexp.MustCompile(`(?m)^#include\s+(\S+)`).FindAllStringSubmatch(f.Text, -1) {
			t.checkStrategies(include[1], seen)
		}
		for _, s := range t.yamlRecords(file) {
			if strings.HasSuffix("."+s.name, ".policy") && s.value == "rr_ip" {
				t.found.rewrite(s, s.value, "rr_strict", whyNoAddressHash)
			}
		}
	}
}
