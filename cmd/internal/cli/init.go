package cli

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/config"
)

// initRun holds the state of one invocation of subak init.
type initRun struct {
	*program
	scaffold.Options
	force, yes bool
}

// initResult is the JSON output of subak init.
type initResult struct {
	Written  []string        `json:"written"`
	Kept     []string        `json:"kept"`
	Warnings []string        `json:"warnings"`
	Steps    []scaffold.Step `json:"steps"`

	// ofFile are the warnings about the written configuration. The JSON has them in Warnings.
	ofFile []string
}

func (p *program) initCommand() *cobra.Command {
	n := &initRun{program: p, Options: scaffold.Options{Answers: scaffold.Answers{}, Free: canListen}}
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Write a first configuration, and print the commands that run it",
		Long: `Write subak.yaml and a gossip key into this directory, and print what to do next.
At a terminal, init prompts for settings that have no flag; otherwise it uses defaults.
It overwrites configuration files only with --force, and never overwrites a key or domains.csv.
It adds the secrets and the data directory to .gitignore.
--job selects what to limit:

` + jobList() + `

--proxy selects where: at your nginx, HAProxy, Caddy, Traefik or Envoy, instead of the node's own
reverse proxy. It applies to all jobs but gateway and api. A proxy's name as the job, as in
--job nginx, means --job limit --proxy nginx.`,
		Example: `  subak init
  subak init --nodes 3 --limit 100/s --backend localhost:3000
  subak init --nodes ams=10.0.0.1,fra=10.0.0.2,sin=10.0.0.3 --weights 3,1,1 --classes paid=70%,free=30% --each 100k/month
  subak init --proxy nginx --classes paid=70%,free=30% --each 100k/month
  subak init --job per-key --each 100/min --nodes 3
  subak init --job edge --backend 10.0.1.1:80 --nodes 10.0.0.1,10.0.0.2,10.0.0.3
  subak init --job gateway --provider anthropic --limit 1000/min --tokens 450k/min --output-tokens 90k/min --teams search,support
  subak init --job per-client --each 5/s --limit 1000/s --nodes 10.0.0.1,10.0.0.2,10.0.0.3`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, q := range scaffold.Questions() {
				if f := cmd.Flags().Lookup(q.Name); f.Changed {
					n.Answers[q.Name] = f.Value.String()
				}
			}
			err := n.run()
			if m, ok := errors.AsType[*scaffold.AnswerError](err); ok {
				return &failure{exitUsage, fmt.Errorf("--%s: %s", m.Question, m.What), m.Fix}
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	for _, q := range scaffold.Questions() {
		flags.String(q.Name, q.Default, q.Help)
	}
	flags.BoolVar(&n.Auto, "auto", false, "let further nodes join by starting and leave by stopping (nodes: auto)")
	flags.BoolVarP(&n.yes, "yes", "y", false, "do not prompt; use the defaults")
	flags.BoolVar(&n.force, "force", false, "overwrite existing configuration files")
	return p.withJSON(cmd)
}

func jobList() string {
	var lines []string
	for i, job := range scaffold.Jobs() {
		lines = append(lines, fmt.Sprintf("  %d  %-11s %s", i+1, job.Name, job.About))
	}
	return strings.Join(lines, "\n")
}

// canListen reports whether an address is free for both TCP and UDP, since gossip needs both.
func canListen(a netip.AddrPort) bool {
	l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(a))
	if err != nil {
		return false
	}
	defer func() { _ = l.Close() }()
	u, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(a))
	return err == nil && u.Close() == nil
}

func (n *initRun) run() error {
	if n.in != nil && !n.yes && !n.json {
		// Fail on an existing file before the interview, so that the user's answers are not wasted.
		if err := n.mayWrite(scaffold.SharedFile); err != nil {
			return err
		}
		if err := n.interview(); err != nil {
			return err
		}
	}
	start, err := scaffold.New(n.Options)
	if err != nil {
		return err
	}
	done, err := n.write(start)
	if err != nil {
		return err
	}
	if n.json {
		done.Warnings = append(done.Warnings, done.ofFile...)
		return printJSON(n.out, done)
	}
	n.warn(done.Warnings...)
	page := newPage("Wrote %s.", strings.Join(done.Written, ", "))
	if len(done.Kept) > 0 {
		page.line("Kept %s.", strings.Join(done.Kept, ", "))
	}
	for _, step := range done.Steps {
		page.line("\n%s:\n", step.Purpose)
		page.lines("  ", step.Commands)
	}
	if err := page.writeTo(n.out); err != nil || len(done.ofFile) == 0 {
		return err
	}
	fmt.Fprint(n.err, "\nBefore you send real traffic:\n\n")
	n.warn(done.ofFile...)
	return nil
}

// interview prompts for each setting that no flag provides, and repeats a prompt until the answer
// is valid.
func (n *initRun) interview() error {
	lines, flags := bufio.NewScanner(n.in), maps.Clone(n.Answers)
	for _, q := range scaffold.Questions() {
		if _, given := flags[q.Name]; given || q.Prompt == "" || !n.Answers.Applies(q.Name) {
			continue
		}
		q.Default = n.Answers.Default(q.Name)
		if q.Name == scaffold.JobName {
			fmt.Fprintf(n.err, "%s\n\n", jobList())
		}
		for {
			fmt.Fprintf(n.err, "%s [%s]: ", q.Prompt, q.Default)
			if !lines.Scan() {
				fmt.Fprintln(n.err)
				return &failure{exitUsage, errors.New("no answer, so nothing was written"), "answer each question, or pass --yes for the defaults"}
			}
			delete(n.Answers, q.Name) // an empty line means the same as a flag that is left out
			if text := strings.TrimSpace(lines.Text()); text != "" {
				n.Answers[q.Name] = answerTo(q, text)
			}
			_, err := scaffold.New(n.Options)
			m, ok := errors.AsType[*scaffold.AnswerError](err)
			if !ok || m.Question != q.Name {
				break // do not repeat the prompt for an error in another setting, which a later answer may resolve
			}
			fmt.Fprintf(n.err, "  %s\n  fix: %s\n", m.What, m.Fix)
		}
	}
	fmt.Fprintln(n.err)
	return nil
}

// answerTo converts the text typed at a prompt to an answer. A job can be chosen by its number.
func answerTo(q scaffold.Question, text string) string {
	if number, err := strconv.Atoi(text); err == nil && q.Name == scaffold.JobName && number >= 1 && number <= len(scaffold.Jobs()) {
		return scaffold.Jobs()[number-1].Name
	}
	return text
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func (n *initRun) mayWrite(name string) error {
	if !n.force && exists(name) {
		return &failure{exitBroken, fmt.Errorf("%s exists already, so nothing was written", name), "run subak init in an empty directory, or replace the file with --force"}
	}
	return nil
}

func (n *initRun) write(start *scaffold.Setup) (*initResult, error) {
	done := &initResult{Kept: []string{}, Warnings: []string{}, Steps: start.Steps}
	files := append(slices.Clone(start.Files), scaffold.File{Name: scaffold.SchemaFile, Text: configSchema})
	for _, f := range files {
		if err := n.mayWrite(f.Name); err != nil {
			return nil, err
		}
	}
	for _, secret := range secretFiles(start) {
		name := secret.Name
		// Never overwrite a key file: running nodes may use the key, and a random key cannot be
		// recreated.
		if exists(name) {
			done.Kept = append(done.Kept, name)
			continue
		}
		if err := atomicfile.Replace(atomicfile.File{Path: name, Data: []byte(secret.Text)}); err != nil {
			return nil, &failure{exitBroken, err, "run subak init in a directory that you may write to"}
		}
		done.Written = append(done.Written, name)
	}
	for _, f := range start.Samples {
		if exists(f.Name) {
			done.Kept = append(done.Kept, f.Name)
		} else {
			files = append(files, f)
		}
	}
	for _, f := range files {
		if err := atomicfile.Publish(f.Name, atomicfile.Bytes([]byte(f.Text))); err != nil {
			return nil, err
		}
		done.Written = append(done.Written, f.Name)
	}
	switch changed, err := extendGitignore(start.Untracked()); {
	case err != nil: // the cluster works without it
		done.Warnings = append(done.Warnings, fmt.Sprintf("%v; keep these out of git yourself: %s", err, strings.Join(start.Untracked(), ", ")))
	case changed:
		done.Written = append(done.Written, gitignoreFile)
	}
	warnings, ofFile := n.warnings(start)
	done.Warnings, done.ofFile = append(done.Warnings, warnings...), ofFile
	return done, nil
}

// secretFiles generates the files that hold random keys.
func secretFiles(start *scaffold.Setup) (files []scaffold.File) {
	for _, name := range start.Secrets {
		files = append(files, scaffold.File{Name: name, Text: newKey() + "\n"})
	}
	if len(start.Teams) == 0 {
		return files
	}
	text := "# A team and its key on each line. Remove a line to revoke its key.\n"
	for _, team := range start.Teams {
		text += team + " sk-team-" + rand.Text() + "\n" // some client tools require the prefix sk-
	}
	return append(files, scaffold.File{Name: scaffold.TeamFile, Text: text})
}

// warnings returns what to know before the first step, such as that an earlier cluster left a data
// directory, and the warnings that the first node will log at startup.
func (n *initRun) warnings(start *scaffold.Setup) (warnings, ofFile []string) {
	names := []string{start.Files[0].Name}
	if len(start.Files) > 1 {
		names = append(names, start.Files[1].Name)
	}
	env := []string{config.EnvPrefix + "NODE=" + start.First}
	for _, name := range start.Variables {
		env = append(env, name+"=sk-0a1b2c3d4e5f6a7b") // a placeholder for the provider's key, which the user sets later
	}
	cfg, err := config.Load(names, env, nil)
	if err == nil {
		_, err = cfg.Secrets()
	}
	if err != nil {
		return []string{err.Error()}, nil
	}
	if given := n.Answers[scaffold.Teams]; len(start.Teams) > 1 && !strings.Contains(given, ",") && strings.Contains(given, " ") {
		warnings = append(warnings, fmt.Sprintf("--teams is read as %d teams, because a name has no spaces; if it is one, write %s in place of each of their names in %s", len(start.Teams), strings.Join(start.Teams, "-"), scaffold.TeamFile))
	}
	if cfg.Cluster.DataDir != "" && exists(cfg.Cluster.DataDir) {
		warnings = append(warnings, fmt.Sprintf("%s exists, so the nodes continue the cluster and the counts that they have saved there; for a new cluster, stop them and move it away", scaffold.DataDir))
	}
	return warnings, cfg.Warnings()
}
