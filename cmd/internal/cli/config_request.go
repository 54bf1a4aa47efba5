package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/admin/checkrequest"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/dryrun"
)

const (
	requestExample = `--request 'POST https://shop.example/api/items/7' -H 'X-Api-Key: k' --from 10.0.0.5`
	// maxSkippedRules is how many of the rules that do not apply are printed for a listener.
	maxSkippedRules = 20
	unseenState     = "This follows from the files alone. The command cannot see overrides (subak key, subak limit), clearances, or how much of a limit is left."
)

// requestFlags describe the request of subak config check --request.
type requestFlags struct {
	line, body, from string
	headers          []string
}

func (f *requestFlags) addTo(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.line, "request", "", "explain the request `'METHOD URL'`")
	flags.StringArrayVarP(&f.headers, "header", "H", nil, "a header of that request, as `'Name: value'`")
	flags.StringVar(&f.from, "from", checkrequest.DefaultFrom, "the `ADDRESS` that connects to Subak or its proxy")
	flags.StringVar(&f.body, "data", "", "that request's `BODY`, which names its model")
}

// parse returns nil if the command is not asked about a request.
func (f *requestFlags) parse(cmd *cobra.Command, files []string) (*checkrequest.Request, error) {
	usage := func(err error) error { return &failure{exitUsage, err, "write, for example, " + requestExample} }
	switch given := cmd.Flags().Changed; {
	case !given("request") && slices.ContainsFunc([]string{"header", "from", "data"}, given):
		return nil, usage(errors.New("--header, --from and --data describe a request, but --request is missing"))
	case !given("request"):
		return nil, nil
	case isRateLimit(files[0]):
		return nil, &failure{exitUsage, errors.New("the files of envoyproxy/ratelimit match Envoy's descriptors, and not requests"), "leave out --request, or name Subak's own file"}
	}
	request, err := checkrequest.Parse(f.line, f.headers, f.body, f.from)
	if err != nil {
		return nil, usage(err)
	}
	return request, nil
}

// addRequest records what the listeners of a valid configuration do with a request.
func (c *checkResult) addRequest(cfg *config.Config, request *checkrequest.Request) error {
	checker, err := checkrequest.New(cfg)
	if err == nil {
		c.Request, err = checker.Explain(request)
	}
	if err != nil {
		return &failure{exitBroken, err, "run the command where that file can be read"}
	}
	c.Unseen = unseenState
	for _, e := range cfg.Envoy {
		c.Unseen += fmt.Sprintf(" Nor can it see the descriptors that Envoy sends to the service %s.", e.Name)
	}
	return nil
}

// requestPage writes lines that have text from the request or the file.
type requestPage struct{ *page }

// row escapes what is not printable, so that such text can neither control the terminal nor begin a line.
func (p requestPage) row(label, format string, args ...any) {
	p.line("  %-10s %s", label, escapeUnprintable(fmt.Sprintf(format, args...)))
}

func escapeUnprintable(text string) string {
	var out strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		quoted := strconv.Quote(text[:size])
		if r == utf8.RuneError || !strconv.IsPrint(r) {
			out.WriteString(quoted[1 : len(quoted)-1])
		} else {
			out.WriteRune(r)
		}
		text = text[size:]
	}
	return out.String()
}

func (p requestPage) listener(r *dryrun.Result) {
	frontend := map[dryrun.Frontend]string{dryrun.Proxy: "reverse proxy", dryrun.Check: "forward-auth", dryrun.Quota: "quotas"}[r.Frontend]
	if r.Listener == "" {
		p.line("\nwithout a listener")
	} else {
		p.line("\nlistener %s (%s)", r.Listener, frontend)
	}
	if r.Path != "" {
		p.row("request", "%s %s%s", r.Method, r.Host, r.Path)
	}
	p.row("client", "%s, %s", r.Client.Address, clientSource(r))
	if r.Team != "" {
		p.row("team", "%s", r.Team)
	}
	if r.Model != "" {
		p.row("model", "%s", r.Model)
	}
	if r.Status != 0 {
		p.row("refused", "%d %s: %s", r.Status, http.StatusText(r.Status), r.Problem)
	}
	p.charges(r)
	for i := range r.KeyLimits {
		if r.KeyLimits[i].Applies {
			p.keyLimit(&r.KeyLimits[i])
		}
	}
	if r.Exempt != "" {
		p.row("exempt", "%s", r.Exempt)
	} else if r.Status == 0 && len(r.Charges) == 0 && !slices.ContainsFunc(r.KeyLimits, func(l dryrun.KeyLimit) bool { return l.Applies }) {
		p.row("unlimited", "no budget and no key limit applies")
	}
	p.skippedRules(r.Rules)
	p.skippedKeyLimits(r.KeyLimits)
	for _, note := range r.Notes {
		p.row("note", "%s", note)
	}
}

func clientSource(r *dryrun.Result) string {
	switch {
	case r.Client.Header == "X-Forwarded-For" && r.Frontend == dryrun.Check:
		return "as the proxy reports it in X-Forwarded-For"
	case r.Client.Header != "":
		return "from the header " + r.Client.Header
	case r.Frontend == dryrun.Quota && r.Listener != "":
		return "as the proxy reports it"
	}
	return "the address of the connection"
}

func (p requestPage) charges(r *dryrun.Result) {
	for _, rule := range r.Rules {
		if rule.Applies {
			p.row("rule", "rules[%d]: %s", rule.Index, rule.Match)
		}
	}
	if r.Default && r.Status != http.StatusForbidden && len(r.Rules)+len(r.Charges) > 0 {
		p.row("rule", "none, so the listener's default applies")
	}
	for _, c := range r.Charges {
		text := fmt.Sprintf("%s (%s), class %s, %s", c.Budget, c.Limit, c.Class, costWords(c.Cost))
		if c.Egress {
			text = fmt.Sprintf("%s (%s), class %s, for the bytes of the response", c.Budget, c.Limit, c.Class)
		}
		if c.Tenant != nil {
			text += fmt.Sprintf(", tenant %q", *c.Tenant)
		}
		p.row("budget", "%s%s%s", text, onlyIf(c.Backend, ", if the first backend gets the request"), onlyIf(c.Shadow, ", in shadow mode"))
	}
}

func costWords(cost int64) string {
	if cost == 0 {
		return "measured cost"
	}
	return fmt.Sprint("cost ", cost)
}

func onlyIf(holds bool, text string) string {
	if holds {
		return text
	}
	return ""
}

func (p requestPage) keyLimit(l *dryrun.KeyLimit) {
	p.row("key limit", "%s: key %q (%s), %s", l.Name, *l.Key, l.Per, l.Amount+
		onlyIf(l.Burst > 0, fmt.Sprint(" with a burst of ", l.Burst))+
		onlyIf(l.Source != "default", strings.TrimRight(" from "+l.Source+" "+l.Plan, " "))+
		onlyIf(l.Class != "", ", class "+l.Class)+
		onlyIf(l.Cost > 1, ", "+costWords(l.Cost))+
		onlyIf(l.Shadow, ", in shadow mode"))
	for _, note := range l.Notes {
		p.row("", "  %s", note)
	}
	for _, missed := range l.Missed {
		if missed.Class != "" {
			p.row("", "  not in class %s: %s", missed.Class, unmetWords(missed.Unmet))
		} else {
			p.row("", "  counted despite %s: %s", missed.Field, unmetWords(missed.Unmet))
		}
	}
}

// skippedRules prints the rules that do not apply. Of many, it prints those that come closest.
func (p requestPage) skippedRules(rules []dryrun.Rule) {
	skipped := slices.DeleteFunc(slices.Clone(rules), func(r dryrun.Rule) bool { return r.Applies })
	distance := func(r dryrun.Rule) int {
		if slices.ContainsFunc(r.Unmet, func(u dryrun.Unmet) bool { return u.Condition == "host" }) {
			return len(rules) + len(r.Unmet)
		}
		return len(r.Unmet)
	}
	slices.SortStableFunc(skipped, func(a, b dryrun.Rule) int { return cmp.Compare(distance(a), distance(b)) })
	shown := skipped[:min(len(skipped), maxSkippedRules)]
	slices.SortFunc(shown, func(a, b dryrun.Rule) int { return cmp.Compare(a.Index, b.Index) })
	for _, rule := range shown {
		p.row("skipped", "rules[%d]: %s", rule.Index, cmp.Or(unmetWords(rule.Unmet), "it matches, but an earlier rule comes first"))
	}
	if more := len(skipped) - len(shown); more > 0 {
		p.row("skipped", "%s, no closer to the request than these; --json lists all", count(more, "more rule", "more rules"))
	}
}

func (p requestPage) skippedKeyLimits(limits []dryrun.KeyLimit) {
	for _, l := range limits {
		if l.Because != "" {
			p.row("skipped", "key limit %s: %s", l.Name, l.Because)
		}
		for i := 0; !l.Applies && i < len(l.Missed); i++ {
			missed := &l.Missed[i]
			p.row("skipped", "key limit %s%s: %s", l.Name, onlyIf(len(l.Missed) > 1, ", "+missed.Field),
				cmp.Or(unmetWords(missed.Unmet), "the request meets its exception ("+missed.Except+")"))
		}
	}
}

func unmetWords(all []dryrun.Unmet) string {
	var texts []string
	for _, u := range all {
		subject, got := strings.TrimSpace(u.Condition+" "+u.Name), "missing"
		if len(u.Got) > 0 {
			got = strings.Trim(fmt.Sprintf("%q", u.Got), "[]")
		}
		text := fmt.Sprintf("%s is %s, not %s", subject, got, cmp.Or(u.Want, "*"))
		switch u.Condition {
		case "network":
			text = fmt.Sprintf("the client is not in the network %s", u.Want)
		case "except_network":
			text = fmt.Sprintf("the client is in except_network, %s", u.Want)
		case "cleared":
			text = "the request has no clearance"
			if u.Want == "false" {
				text = "the request has a clearance"
			}
		case "without_header":
			text = fmt.Sprintf("without_header names %s, which is %s", u.Name, got)
		case "descriptor", "match":
			texts = append(texts, u.Remark)
			continue
		}
		texts = append(texts, text+onlyIf(u.Remark != "", " ("+u.Remark+")"))
	}
	return strings.Join(texts, "; ")
}
