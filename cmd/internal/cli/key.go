package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// maxKeyBytes limits the size of a key that is passed to subak key. It is larger than the longest
// key that any frontend accepts.
const maxKeyBytes = 80 << 10

const keyArguments = `NAME is the name of an entry in key_limits, or of a limit that callers state. KEY is one of:

  the key   as requests send it, with multiple parts joined by commas; or a team name
  -         read the key from standard input, to keep it out of the shell's history
  fp:...    a fingerprint, as printed by subak top and subak key
  a key_id  from the access log

For limits in envoyproxy/ratelimit's files, NAME is the limit as subak top lists it,
such as shop.user, and KEY is the descriptor's value. Alternatively, give the domain
and a full descriptor: shop user=ada,path=/cart.`

const keyArgumentsBrief = `NAME is a key limit. KEY is a key, a fingerprint, or - to read the key from standard
input; "subak key --help" lists all forms.`

const keySetHelp = `

The given amounts replace all of the key's limits, and the command lists the limits
that it drops. To change the limit of one period and keep the others, add --keep.`

func (p *program) keyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "key", Short: "Show, change, block or reset one key of a key limit",
		Long: "You can send these commands to any node. A change reaches all nodes within a second,\nand is persisted.\n\n" + keyArguments,
		Example: `  subak key show per-key -
  subak key set per-key - 5000/hour --keep --note "ticket 4711"
  subak key block login 192.0.2.1 --for 24h
  subak key list
  subak key usage plans customers.csv --month last`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 { // the error omits the argument, which may be a secret key
				return errors.New("expected one of show, set, block, unset, reset, list and usage")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(
		p.keyAction(api.KeyShow, "Show a key's limits and remaining amounts, without charging it", "subak key show plans acme --plan pro"),
		p.keyAction(api.KeySet, "Override a key's limits, or make it unlimited", "subak key set per-key - 500/s --keep\n  subak key set per-key - 10/s 5000/hour\n  subak key set per-key - unlimited --for 2h\n  subak key set spend search 2000USD/month"),
		p.keyAction(api.KeyBlock, "Refuse all requests of a key that the limit applies to", "subak key block login 192.0.2.1 --for 24h"),
		p.keyAction(api.KeyUnset, "Undo set or block", "subak key unset login 192.0.2.1"),
		p.keyAction(api.KeyReset, "Reset a key's usage to zero, and end its ban", "subak key reset login 192.0.2.1\n  subak key reset plans acme --period day"),
		p.keyListCommand(),
		p.keyUsageCommand(),
	)
	return cmd
}

func (p *program) keyAction(action api.KeyAction, short, example string) *cobra.Command {
	a := &nodeCommand{program: p}
	use := "NAME KEY"
	long := short + "."
	if action == api.KeySet {
		use, long = use+" AMOUNT...", long+keySetHelp
	}
	var r api.KeyRequest
	var lasts time.Duration
	cmd := &cobra.Command{
		Use: string(action) + " " + use, Short: short, Long: long + "\n\n" + keyArgumentsBrief, Example: "  " + example,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) < 2 || len(args) > 2 != (action == api.KeySet):
				return errors.New("expected the arguments " + use)
			case cmd.Flags().Changed("for") && lasts < time.Second:
				return errors.New("--for must be at least 1s")
			case cmd.Flags().Changed("period") && r.Period == "":
				return errors.New("--period is empty; leave it out to reset all periods")
			}
			return nil
		},
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, args []string) error {
			r.Name = args[0]
			r.Limit = args[2:]
			r.Seconds = int64(lasts / time.Second)
			p.warn(config.KeyAmountWarnings(r.Limit)...)
			if err := p.readKey(&r, args[1]); err != nil {
				return err
			}
			if err := resolveKeyID(ctx, c, action, &r, args[1]); err != nil {
				return err
			}
			if action == api.KeyShow {
				k, err := c.ShowKey(ctx, r)
				if err != nil {
					return keyFailure(err, action)
				}
				return p.show(k, new(page).key(&k, r.Plan))
			}
			done, err := c.ChangeKey(ctx, action, r)
			if err != nil {
				return keyFailure(err, action)
			}
			return p.show(done, keyChangePage(&done, action, r.Plan))
		}),
	}
	cmd.Flags().StringVar(&r.Plan, "plan", "", "treat the key as if its requests named this `PLAN`")
	if action == api.KeySet {
		cmd.Flags().BoolVar(&r.Keep, "keep", false, "keep the key's amounts for the periods that this command does not set")
	}
	if action == api.KeyReset {
		cmd.Flags().StringVar(&r.Period, "period", "", "reset only the amount with this `PERIOD`, such as min, day or month (default: all)")
	}
	if action == api.KeySet || action == api.KeyBlock {
		cmd.Flags().Var((*durationWithDays)(&lasts), "for", "expire the override after this time, such as 30m, 24h or 7d (default: never)")
	}
	if action != api.KeyShow && action != api.KeyUnset {
		cmd.Flags().StringVar(&r.Note, "note", "", "`TEXT` shown by subak key list, such as a ticket number; do not include secrets")
	}
	return a.withFlags(cmd)
}

// durationWithDays is a duration flag that also accepts whole days, such as 7d.
type durationWithDays time.Duration

func (d *durationWithDays) Type() string { return "duration" }
func (d *durationWithDays) String() string {
	return strings.TrimPrefix(time.Duration(*d).String(), "0s")
}

func (d *durationWithDays) Set(text string) error {
	number, inDays := strings.CutSuffix(text, "d")
	if days, err := strconv.ParseUint(number, 10, 16); inDays && err == nil {
		text = fmt.Sprint(24*days, "h")
	}
	span, err := time.ParseDuration(text)
	*d = durationWithDays(span)
	return err
}

// readKey sets the request's key or fingerprint from a command-line argument. For "-" it reads
// standard input and sends the text as a key, leaving the node to interpret it.
func (p *program) readKey(r *api.KeyRequest, argument string) error {
	switch {
	case policy.HasFingerprintPrefix(argument):
		r.Fingerprint = argument
		return nil
	case argument != "-":
		r.Key = argument
	case p.in != nil:
		fmt.Fprint(p.err, "key: ")
		r.Key, _ = bufio.NewReader(p.in).ReadString('\n') // a read error leaves the key empty, which is rejected below
	case p.piped != nil:
		text, err := io.ReadAll(io.LimitReader(p.piped, maxKeyBytes+1))
		if err != nil {
			return fmt.Errorf("read the key: %w", err)
		}
		r.Key = strings.TrimPrefix(string(text), "\ufeff")
	}
	if len(r.Key) > maxKeyBytes {
		return &failure{exitUsage, errors.New("the key is longer than any that a request can have"), "give one key"}
	}
	switch r.Key = strings.TrimSpace(r.Key); {
	case r.Key == "":
		return &failure{exitUsage, errors.New("the key is empty"), "give one; subak top shows the fingerprint of requests without a key"}
	case strings.ContainsAny(r.Key, "\r\n"):
		return &failure{exitUsage, errors.New("the key has several lines"), "run the command once for each key"}
	case strings.ToValidUTF8(r.Key, "") != r.Key: // JSON encoding would replace the invalid bytes and so name another key
		return &failure{exitUsage, errors.New("the key is not UTF-8"), "save it as UTF-8, or give its fingerprint from subak top"}
	}
	return nil
}

// resolveKeyID handles an argument of 16 hexadecimal digits, which may be either a key or a key_id
// (a key's hash, from the access log). It decides by which of the two the node has data for. If the
// node has data for neither, show and unset treat the argument as a key_id, since a wrong guess is
// harmless for them. The other actions fail, because a wrong guess could change the wrong key, or
// store a secret key as if it were a hash.
func resolveKeyID(ctx context.Context, c *api.Client, action api.KeyAction, r *api.KeyRequest, argument string) error {
	id, isID := policy.ParseKeyID(argument)
	if _, isFingerprint := policy.ParseFingerprint(r.Name, argument); !isID || isFingerprint || r.Key == "" {
		return nil
	}
	k, err := c.ShowKey(ctx, api.KeyRequest{Name: r.Name, Key: r.Key})
	switch {
	case err != nil:
		return keyFailure(err, api.KeyShow)
	case !k.Unused || k.Source != "default" || len(k.Overrides) > 0 || k.ID == policy.KeyID(id):
	case action == api.KeyShow || action == api.KeyUnset:
		r.Key, r.Fingerprint = "", policy.Fingerprint(r.Name, id)
	default:
		return &failure{
			exitRefused, errors.New("16 hexadecimal digits may be a key or a key_id, and neither has a count now"),
			"for a key_id, give the fingerprint that subak key show prints for it; for the key itself, write - and give it on standard input",
		}
	}
	return nil
}

// keyFailure replaces the generic advice for API errors, which refers to budgets, with advice for
// the key commands.
func keyFailure(err error, action api.KeyAction) error {
	if no, ok := errors.AsType[*api.Refused](err); ok && no.Status == http.StatusNotFound {
		return &failure{exitRefused, err, ""}
	}
	if silent, ok := errors.AsType[*api.Unreachable](err); ok && silent.Unsure {
		silent.Unsure = action != api.KeyShow
		return &failure{exitUnreachable, err, "look at subak key show; a busy node needs a longer --timeout"}
	}
	return err
}

func keyChangePage(done *api.KeyChange, action api.KeyAction, plan string) *page {
	if !done.Changed {
		return newPage("nothing changed: the key has no override").key(&done.Key, plan)
	}
	p := newPage("%s: in force at %s", map[api.KeyAction]string{api.KeySet: "set", api.KeyBlock: "blocked", api.KeyUnset: "unset", api.KeyReset: "reset"}[action], count(done.Nodes, "node", "nodes"))
	if done.Replaced != "" {
		p.line("this ends its earlier override (%s), which will not come back by itself", done.Replaced)
	}
	if len(done.Dropped) > 0 && len(done.Key.Amounts) > 0 {
		p.line("this drops %s: no longer enforced or counted for this key; to keep other periods, unset the key and set it with --keep", list(done.Dropped))
	} else if len(done.Dropped) > 0 {
		p.line("this drops %s: no longer enforced or counted for this key", list(done.Dropped))
	}
	if len(done.Missing) > 0 {
		p.line("not yet confirmed by %s; each gets it when it can be reached", list(done.Missing))
	}
	if !done.Saved {
		p.line("not on this node's disk: it is lost if all nodes stop and none has saved it")
	}
	p.key(&done.Key, plan)
	if done.Key.Unused {
		p.labelled("note", "this key had no count; if it should be in use, compare its spelling or its fingerprint with subak top")
	}
	return p
}

func (p *page) key(k *api.Key, plan string) *page {
	name := strings.TrimSpace(k.Address+" "+k.Fingerprint) + " of " + k.Name
	if k.ID != "" {
		name += ", key_id " + k.ID
	}
	p.labelled("key", name)
	if k.Source == "" { // the key limit has been removed from the configuration
		return p
	}
	from := map[string]string{"override": "by an override", "keys": "by its entry in keys", "keys_file": "by its line in keys_file", "plan": "by the plan " + plan, "default": "the default"}[k.Source]
	if k.Stated && k.Source == "default" {
		from = "stated by callers"
	}
	p.labelled("limit", k.Limit+", "+from)
	if len(k.Classes) > 0 {
		p.labelled("classes", classWords(k.Classes)+", by priority; they share one token bucket")
	}
	if k.Stated && k.Unused {
		p.labelled("", "this key has no count; a library's store adds its prefix to a key, as in rl:alice")
	}
	if len(k.Plans) > 0 && plan != "" && plan != "default" {
		p.labelled("", fmt.Sprintf("%s is no plan; there are %s", plan, list(k.Plans)))
	} else if len(k.Plans) > 0 && plan == "" {
		p.labelled("", fmt.Sprintf("if its requests name a plan, add --plan: %s", list(k.Plans)))
	}
	if k.Shadow {
		p.labelled("", "in shadow mode: nothing is refused")
	}
	var used, left []string
	for _, a := range k.Amounts {
		left = append(left, leftWords(&a))
		if a.Used != nil {
			used = append(used, formatKeyUnits(*a.Used, a.Unit)+" of "+a.Amount)
		}
	}
	if len(left) > 0 && k.Unreached > 0 {
		left = append(left, "this node does not reach "+count(k.Unreached, "member", "members")+", so less may be left")
	}
	if len(k.Refusals) > 0 {
		p.labelled("refused", "in the last seconds: "+strings.Join(k.Refusals, "; ")+onlyIf(k.Shadow, " (but for shadow mode)"))
	}
	p.labelled("left", left...)
	p.labelled("used", used...)
	if s := k.Slots; s != nil && s.Used != nil {
		p.labelled("slots", fmt.Sprintf("%d of %d in use", *s.Used, s.Most))
	} else if s != nil {
		p.labelled("slots", fmt.Sprintf("unknown of %d: the node that counts this key did not answer", s.Most))
	}
	if k.BannedSeconds > 0 {
		p.labelled("banned", "refused for another "+formatSeconds(k.BannedSeconds)+"; subak key reset ends the ban")
	}
	for _, o := range k.Overrides {
		label, words := "override", "since "+formatTime(o.Since)
		if o.Limit == "reset" {
			label, words = "reset", formatTime(o.Since)
		}
		if !o.Until.IsZero() {
			words += ", until " + formatTime(o.Until)
		}
		p.labelled(label, words, o.Note)
		if o.Void != "" {
			p.labelled("", "NO EFFECT: "+o.Void)
		}
	}
	return p
}

func classWords(classes []api.KeyClass) string {
	var words []string
	for _, c := range classes {
		words = append(words, fmt.Sprintf("%s %g%%", c.Name, c.ReservePercent))
	}
	return strings.Join(words, ", ")
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 MST") }

func formatKeyUnits(n int64, unit string) string {
	if unit == money.Unit {
		return money.FormatDollars(n)
	}
	return strconv.FormatInt(n, 10)
}

func leftWords(a *api.KeyAmount) string {
	if a.Left < 0 {
		return "unknown of " + a.Amount + ": " + cmp.Or(a.Unknown, "the node that counts this key did not answer")
	}
	amount := func(n int64) string { return formatKeyUnits(n, a.Unit) }
	words := amount(a.Left) + " of " + a.Amount
	if a.Most != a.Units {
		words = fmt.Sprintf("%s of %s at once, at %s", amount(a.Left), amount(a.Most), a.Amount)
	}
	switch {
	case a.Left >= a.Most:
		return words
	case a.Kind == "window":
		words += ", renews in " + formatSeconds(a.RenewsSeconds)
	default:
		words += ", all is back in " + formatSeconds(a.RenewsSeconds)
	}
	if a.Left == 0 && formatSeconds(a.RetrySeconds) != formatSeconds(a.RenewsSeconds) {
		words += "; the next request passes in " + formatSeconds(a.RetrySeconds)
	}
	return words
}

func (p *program) keyListCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	return a.withFlags(&cobra.Command{
		Use: "list [NAME]", Short: "List the keys that were set, blocked or reset",
		Long:    "List the overrides of one key limit, or of all. A key that may be a secret is shown by its fingerprint.",
		Example: "  subak key list\n  subak key list login --json",
		Args:    cobra.MaximumNArgs(1),
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, args []string) error {
			all, err := c.Overrides(ctx, append(args, "")[0])
			if err != nil {
				return keyFailure(err, api.KeyShow)
			}
			return p.show(all, overridesPage(&all))
		}),
	})
}

func overridesPage(all *api.Overrides) *page {
	p := &page{}
	slices.SortStableFunc(all.Overrides, func(a, b api.Override) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Since.Compare(b.Since)) })
	var rows [][]string
	for _, o := range all.Overrides {
		until, note := "-", o.Note
		if !o.Until.IsZero() {
			until = formatTime(o.Until)
		}
		if o.Void != "" {
			note = "NO EFFECT: " + o.Void + ". " + note
		}
		rows = append(rows, []string{o.Name, o.Fingerprint, cmp.Or(o.Address, "-"), o.Limit, formatTime(o.Since), until, note})
	}
	if len(rows) > 0 {
		p.table("", []string{"NAME", "FINGERPRINT", "ADDRESS", "OVERRIDE", "SINCE", "UNTIL", "NOTE"}, rows)
	}
	p.line("%s in all key limits; there may be %d", count(all.InForce, "override", "overrides"), all.Most)
	return p
}
