package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/model/api"
)

// The limits of the file that subak key usage reads.
const (
	maxListedKeys   = 1_000_000
	maxKeyListBytes = 256 << 20
)

func (p *program) keyUsageCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	list := csvfile.KeyList{MaxKeys: maxListedKeys, MaxBytes: maxKeyListBytes}
	var r api.KeyUsageRequest
	cmd := a.withFlags(&cobra.Command{
		Use: "usage NAME FILE", Short: "Print this or last month's usage of many keys as CSV",
		Long: `Print how much each key has used of the monthly amount of the key limit NAME.

Nodes store only hashes, so FILE lists the keys; - is standard input. It has one key on each
line, or is a CSV file with a column "key". It may have 1,000,000 keys and 256 MiB.

If some of a key's usage may be missing, the key's cell "used" is empty, its note gives the
reason, and the exit code is 1. The column "at_least" is then a lower bound that you can
invoice, and the column "missing" lists the times whose usage it may lack.

Usage that belongs to none of the listed keys is reported on standard error. That alone leaves
the exit code at 0, because a list may name only some customers.`,
		Example: "  subak key usage plans customers.csv --month last > usage.csv\n  subak key usage plans export.csv --column Organisation",
		Args:    cobra.ExactArgs(2),
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, args []string) (err error) {
			r.Name = args[0]
			if r.Keys, err = p.readKeyList(list, args[1]); err != nil {
				return &failure{exitUsage, fmt.Errorf("cannot read the list of keys: %w", err), ""}
			}
			onProgress, stop := p.progress("keys", false)
			usage, err := c.KeyUsage(ctx, r, onProgress)
			stop()
			if err != nil {
				return keyFailure(err, api.KeyShow)
			}
			return p.printKeyUsage(&usage, r.Keys)
		}),
	})
	a.timeout = time.Minute // a node waits longer than the usual timeout for a peer that hangs
	cmd.Flags().Lookup("timeout").DefValue = a.timeout.String()
	cmd.Flags().StringVar(&r.Month, "month", "this", "the `MONTH`: this, last, or one of the two as YYYY-MM")
	cmd.Flags().StringVar(&list.Column, "column", "", "the `HEADING` of the column with the keys")
	return cmd
}

func (p *program) readKeyList(list csvfile.KeyList, path string) ([]string, error) {
	if path == "-" {
		if p.piped == nil {
			return nil, errors.New("nothing is piped to standard input")
		}
		return list.Read(p.piped)
	}
	file, err := os.Open(path)
	if wrapped, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, wrapped.Err // omits the argument, which may be a secret key
	}
	defer file.Close()
	return list.Read(file)
}

func (p *program) printKeyUsage(usage *api.KeyUsage, keys []string) (err error) {
	if p.json {
		err = printJSON(p.out, usage)
	} else {
		err = usage.WriteCSV(p.out, keys)
	}
	if text := usage.DescribeUnclaimed(); text != "" && !p.json {
		fmt.Fprintln(p.err, text)
	}
	if n := usage.Incomplete(); err == nil && n > 0 {
		what, fix := fmt.Sprintf("the usage of %d of %d keys may be incomplete", n, len(keys)), "see each key's note"
		if len(usage.Gaps) > 0 {
			what += ": " + strings.Join(usage.Gaps, "; ")
		}
		if len(usage.Missing) > 0 {
			what += "; missing times: " + api.FormatIntervals(usage.Missing)
			fix = "invoice the lower bound at_least, or export again when the cause has ended"
		}
		return &failure{exitBroken, errors.New(what), fix}
	}
	return err
}
