package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/cluster/snapshot"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// snapshotTimeout is the default --timeout of the snapshot commands. It exceeds the node's own
	// timeout for any single peer, so that the command does not give up first.
	snapshotTimeout = 2 * time.Minute
	// restoreAttempts is the maximum number of attempts at a restore, which is repeated if nodes
	// start or stop while it runs.
	restoreAttempts = 3
	standardStream  = "-"
	// pipedSnapshotMax is the size in bytes of the largest snapshot that a restore reads from a pipe.
	pipedSnapshotMax = 1 << 30
)

func snapshotCommand(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use: "snapshot", Short: "Back up and restore counts, overrides, allowances and the bill",
		Long: `A snapshot is one file with the cluster's data: key counts and overrides, allowances,
usage and the bill. It does not contain the configuration. You can send these commands
to any node, with the admin token. Keep the file secret: whoever has it can check
whether a guessed API key is in use.`,
		Example: `  subak snapshot save backup.snap
  subak snapshot inspect backup.snap
  subak snapshot restore backup.snap`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(saveCommand(p), inspectCommand(p), restoreCommand(p))
	return cmd
}

func oneFile(_ *cobra.Command, args []string) error {
	if len(args) != 1 || args[0] == "" {
		return errors.New("expected one argument, the snapshot's file")
	}
	return nil
}

// withTransferFlags is withFlags with a longer default timeout, for commands that transfer a
// snapshot.
func withTransferFlags(a *nodeCommand, cmd *cobra.Command) *cobra.Command {
	timeout := a.withFlags(cmd).Flags().Lookup("timeout")
	a.timeout = snapshotTimeout
	timeout.DefValue = snapshotTimeout.String()
	cmd.Long += "\n\n--timeout limits the time without progress, not the duration of the transfer."
	return cmd
}

// savedSnapshot is the output of subak snapshot save.
type savedSnapshot struct {
	api.Snapshot
	File string `json:"file"`
	// Kept is set if the output file already existed and was preserved instead of overwritten. It
	// is the path at which that older file can be found.
	Kept string `json:"kept,omitempty"`
	why  string // why the previous file was preserved
}

func saveCommand(p *program) *cobra.Command {
	a := &nodeCommand{program: p}
	return withTransferFlags(a, &cobra.Command{
		Use: "save FILE", Short: "Write a snapshot of the running cluster",
		Long: `Write a snapshot of the entire cluster, which keeps serving. FILE gets mode 0600, and
is replaced only after the new snapshot is verified. "-" writes to standard output.
An existing FILE that is not a snapshot is never overwritten.

If an unreachable node holds the only copy of some data, the snapshot is incomplete and
the exit code is 1. An existing FILE is then kept, and FILE.incomplete is written.`,
		Example: "  subak snapshot save backup.snap",
		Args:    oneFile,
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, args []string) error {
			ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM) // catch signals so that the temporary file is removed
			defer stop()
			save, report := saveToFile, *p
			if args[0] == standardStream {
				save = saveToOutput
				report.out = p.err
			}
			saved, err := save(args[0], p.out, func(out io.Writer) (snapshot.Info, error) { return fetchSnapshot(ctx, p, c, out) })
			if err != nil && ctx.Err() != nil {
				return errors.New("interrupted; nothing was saved")
			} else if err != nil {
				return snapshotFailure(err)
			}
			text := newPage("saved %s", saved.File)
			if saved.Kept != "" {
				text.line("kept %s, %s", saved.Kept, saved.why)
			}
			return failUnless(report.show(saved, snapshotPage(text, &saved.Snapshot)), saved.Complete)
		}),
	})
}

// fetchSnapshot copies a snapshot from the node to out, and verifies it while copying.
func fetchSnapshot(ctx context.Context, p *program, c *api.Client, out io.Writer) (info snapshot.Info, err error) {
	onProgress, stop := progressAs(p, "saving: %[1]d KiB, %[3]s", false)
	defer stop()
	err = c.SaveSnapshot(ctx, func(in io.Reader) (err error) {
		info, err = snapshot.Inspect(io.TeeReader(&progressReader{in: in, onProgress: onProgress}, out))
		return err
	})
	return info, err
}

func saveToOutput(name string, out io.Writer, fetch func(io.Writer) (snapshot.Info, error)) (savedSnapshot, error) {
	if isTerminal(out) {
		return savedSnapshot{}, &failure{exitUsage, errors.New("a snapshot is binary and secret, and standard output is a terminal"), "name a file, or redirect the output"}
	}
	info, err := fetch(out)
	return savedSnapshot{Snapshot: info.Describe(), File: name}, err
}

// saveToFile writes a snapshot to path. It keeps an existing snapshot in three cases: if
// the new snapshot is incomplete, if the existing file is from another cluster, or if the cluster
// has lost its state since the existing file was saved.
func saveToFile(path string, _ io.Writer, fetch func(io.Writer) (snapshot.Info, error)) (saved savedSnapshot, err error) {
	if target, err := filepath.EvalSymlinks(path); err == nil && isSymlink(path) {
		path = target
	}
	if err := checkReplaceable(path); err != nil {
		return saved, err
	}
	_, err = os.Stat(path)
	exists := err == nil
	err = atomicfile.StreamTo(path, func(out io.Writer) (string, error) {
		info, err := fetch(out)
		if err != nil {
			return "", err
		}
		saved = savedSnapshot{Snapshot: info.Describe(), File: path}
		if exists && !saved.Complete {
			saved.File = path + ".incomplete"
			saved.Kept = path
			saved.why = "because the new snapshot is incomplete"
			err = checkReplaceable(saved.File)
		} else if before, unreadable := headerOf(path); unreadable == nil && (before.Cluster != info.Cluster || before.Since.Before(info.Since)) {
			// A scheduled backup that runs just after a data loss must not overwrite the snapshot
			// needed for recovery.
			saved.Kept = path + "." + before.Taken.UTC().Format("20060102T150405Z")
			saved.why = "because it is of another cluster, or from before this one lost its state"
			err = os.Rename(path, saved.Kept)
		}
		return saved.File, err
	})
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = fmt.Errorf("cannot write %s: %w", path, cause.Err) // report the requested path instead of the temporary file's
	}
	return saved, err
}

func isSymlink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

func headerOf(path string) (snapshot.Header, error) {
	file, err := os.Open(path)
	if err != nil {
		return snapshot.Header{}, err
	}
	defer file.Close()
	r, err := snapshot.NewReader(file)
	if err != nil {
		return snapshot.Header{}, err
	}
	return r.Info().Header, nil
}

// checkReplaceable returns an error if a file exists at path, and may be anything but a snapshot in
// a known format. An empty file is replaceable, because mktemp creates one. So is a damaged
// snapshot, which would otherwise stop all scheduled backups.
func checkReplaceable(path string) error {
	if existing, err := os.Stat(path); err != nil {
		return nil // the write reports any cause other than a missing file
	} else if !existing.Mode().IsRegular() {
		return &failure{exitUsage, fmt.Errorf("%s is not a regular file", path), `name a file, or "-" for standard output`}
	}
	_, err := headerOf(path)
	switch {
	case err == nil, errors.Is(err, snapshot.ErrEmpty), errors.Is(err, snapshot.ErrTruncated), errors.Is(err, snapshot.ErrDamaged):
		return nil
	case errors.Is(err, snapshot.ErrNotSnapshot):
		err = snapshot.ErrNotSnapshot // the details are advice on reading the file
	}
	return &failure{exitUsage, fmt.Errorf("refusing to overwrite %s: %w", path, err), "name another file, or remove this one first"}
}

func inspectCommand(p *program) *cobra.Command {
	return p.withJSON(&cobra.Command{
		Use: "inspect SNAPSHOT", Short: "Verify a snapshot and show what it holds; needs no cluster",
		Long: `Verify a snapshot and show what it holds. This needs no cluster, and shows no secret.
"-" reads standard input. The exit code is 1 if the file is damaged or incomplete.`,
		Example: "  subak snapshot inspect backup.snap",
		Args:    oneFile,
		RunE: func(_ *cobra.Command, args []string) error {
			name := inputName(args[0])
			in := p.piped
			size := int64(0)
			if args[0] != standardStream {
				file, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer file.Close()
				if stat, err := file.Stat(); err == nil {
					size = stat.Size()
				}
				in = file
			}
			info, err := inspectSnapshot(p, name, in, size)
			if err != nil {
				return err
			}
			found := info.Describe()
			return failUnless(p.show(found, snapshotPage(newPage("%s is intact", name), &found)), found.Complete)
		},
	})
}

func inspectSnapshot(p *program, name string, in io.Reader, size int64) (info snapshot.Info, err error) {
	err = readWithProgress(p, "checking the file", in, size, func(in io.Reader) (err error) {
		info, err = snapshot.Inspect(in)
		return err
	})
	if err != nil {
		return info, fmt.Errorf("%s: %w", name, err)
	}
	return info, nil
}

func restoreCommand(p *program) *cobra.Command {
	a := &nodeCommand{program: p}
	var oldOverrides string
	cmd := &cobra.Command{
		Use: "restore FILE", Short: "Merge a snapshot into the running cluster",
		Long: `Merge a snapshot into the running cluster. The cluster must have the same cluster.name,
and must define the key limits and budgets that the snapshot has counts for. The entire
file is verified first. Newer data is not rolled back, and a second restore changes nothing.
"-" reads standard input. A snapshot from a pipe is held in memory, up to 1 GiB.

The command returns when all nodes have received the data, and have saved it if they have
a data directory. If some nodes have not, it lists them and exits with 1.`,
		Example: "  subak snapshot restore backup.snap",
		Args: func(cmd *cobra.Command, args []string) error {
			if oldOverrides != "" && oldOverrides != api.RestoreOld && oldOverrides != api.SkipOld {
				return errors.New("--old-overrides must be restore or skip")
			}
			return oneFile(cmd, args)
		},
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, args []string) error {
			restored, err := restoreFile(ctx, p, c, args[0], oldOverrides)
			if err != nil {
				return snapshotFailure(err)
			}
			return failUnless(p.show(restored, restoredPage(inputName(args[0]), &restored)), restored.Complete)
		}),
	}
	cmd.Flags().StringVar(&oldOverrides, "old-overrides", "", "`CHOICE` for the overrides in a snapshot at least 30 days old, which may since have been removed: restore or skip")
	return withTransferFlags(a, cmd)
}

func restoreFile(ctx context.Context, p *program, c *api.Client, path, oldOverrides string) (restored api.Restored, err error) {
	in := p.piped
	if path != standardStream {
		file, err := os.Open(path)
		if err != nil {
			return restored, err
		}
		defer file.Close()
		in = file
	}
	content, size, err := verifiedContent(p, inputName(path), in, pipedSnapshotMax)
	whole := func() io.Reader { return io.NewSectionReader(content, 0, size) }
	for attempt := 0; err == nil && attempt < restoreAttempts; attempt++ {
		err = readWithProgress(p, "verifying at the node", whole(), size, func(in io.Reader) error {
			_, err := c.VerifySnapshot(ctx, in, size)
			return err
		})
		if err == nil {
			err = readWithProgress(p, "restoring", whole(), size, func(in io.Reader) (err error) {
				restored, err = c.RestoreSnapshot(ctx, in, size, oldOverrides)
				return err
			})
		}
		if !restored.Repeat { // another attempt helps only if nodes started or stopped during this one
			break
		}
	}
	return restored, err
}

func inputName(path string) string {
	if path == standardStream {
		return "standard input"
	}
	return path
}

// verifiedContent verifies a snapshot, and returns it in a form that can be read several times, as a
// restore must. It keeps a piped snapshot of up to pipedMax bytes in memory. A temporary file would
// put a decrypted snapshot on disk, and a container may have no writable directory.
func verifiedContent(p *program, name string, in io.Reader, pipedMax int64) (content io.ReaderAt, size int64, err error) {
	if isTerminal(in) {
		return nil, 0, &failure{exitUsage, fmt.Errorf("%s is a terminal", name), "name a file, or pipe the snapshot into this command"}
	}
	if file, ok := in.(*os.File); ok {
		if stat, err := file.Stat(); err == nil && stat.Mode().IsRegular() {
			_, err = inspectSnapshot(p, name, io.NewSectionReader(file, 0, stat.Size()), stat.Size())
			return file, stat.Size(), err
		}
	}
	var piped bytes.Buffer
	_, err = inspectSnapshot(p, name, io.TeeReader(io.LimitReader(in, pipedMax+1), &piped), 0)
	if size = int64(piped.Len()); size > pipedMax {
		err = &failure{exitUsage, fmt.Errorf("a snapshot from a pipe may have at most %s", humanize.IBytes(uint64(pipedMax))), "write it to a file, and restore that file"}
	}
	return bytes.NewReader(piped.Bytes()), size, err
}

// snapshotFailure replaces the generic advice for API errors with advice for the snapshot commands.
func snapshotFailure(err error) error {
	if refused, ok := errors.AsType[*api.Refused](err); ok && refused.Status == http.StatusNotFound {
		return &failure{exitRefused, err, ""}
	}
	if silent, ok := errors.AsType[*api.Unreachable](err); ok && silent.Unsure {
		return &failure{exitUnreachable, err, "run the command again: a second restore does no harm"}
	}
	return err
}

func readWithProgress(p *program, what string, in io.Reader, size int64, read func(io.Reader) error) error {
	format := what + ": %d of %d KiB, %s"
	if size == 0 {
		format = what + ": %[1]d KiB, %[3]s"
	}
	onProgress, stop := progressAs(p, format, false)
	defer stop()
	return read(&progressReader{in: in, size: size, onProgress: onProgress})
}

// progressReader reports how many KiB have been read to onProgress, which may be nil.
type progressReader struct {
	in         io.Reader
	read, size int64
	onProgress func(done, all int)
}

func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	r.read += int64(n)
	if r.onProgress != nil {
		r.onProgress(int(r.read>>10), int(r.size>>10))
	}
	return n, err
}

func snapshotPage(text *page, s *api.Snapshot) *page {
	text.labelled("cluster", s.Cluster)
	text.labelled("taken", fmt.Sprintf("%s at %s, release %s", s.Taken.UTC().Format(time.RFC3339), s.Node, s.Release))
	text.labelled("file", fmt.Sprintf("format %d, %s, checksum %.16s", s.Format, humanize.IBytes(uint64(s.Bytes)), s.Checksum))
	text.labelled("nodes", list(s.Nodes))
	text.labelled("absent", problemLines(s.Absent)...)
	text.labelled("complete", yesNo(s.Complete))
	text.labelled("lacks", problemLines(s.Lacks)...)
	var rows [][]string
	for _, k := range s.Kinds {
		rows = append(rows, []string{k.Kind, humanize.Comma(k.Items), humanize.IBytes(uint64(k.Bytes))})
	}
	text.line("")
	if rows == nil {
		text.line("It is empty: the cluster had nothing to back up.")
	} else {
		text.table("", []string{"KIND", ">ITEMS", ">SIZE"}, rows)
	}
	return text
}

func restoredPage(path string, r *api.Restored) *page {
	verdict := "restored"
	if !r.Complete {
		verdict = "partly restored"
	}
	text := newPage("%s %s, taken %s", verdict, path, r.Snapshot.Taken.UTC().Format(time.RFC3339))
	text.labelled("nodes", list(r.Nodes))
	text.labelled("missed", problemLines(r.Missed)...)
	text.labelled("skipped", list(r.Skipped))
	text.labelled("lacks", problemLines(r.Snapshot.Lacks)...)
	if len(r.Losses) > 0 {
		text.labelled("loss", "the cluster lost its state after this snapshot, and what happened in between is missing",
			"subak loss list shows that, and subak loss accept ends its alarm")
	}
	if !r.Complete {
		text.labelled("fix", "remove the causes, and restore again")
	}
	return text
}

func problemLines(problems []api.SnapshotProblem) (lines []string) {
	for _, x := range problems {
		switch {
		case x.Node != "" && x.Kind != "":
			lines = append(lines, fmt.Sprintf("%s, %s: %s", x.Node, x.Kind, x.Cause))
		default:
			lines = append(lines, x.Node+x.Kind+": "+x.Cause)
		}
	}
	return lines
}
