package usage

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/epoch"
)

const header = "month,node,budget,class,tenant,name,requests,used,refusals,refused"

// CSV returns the book with a line for each account. No field needs quotes.
func (b *Book) CSV(node string) []byte {
	out := bytes.NewBufferString(header + "\n")
	for _, c := range slices.SortedFunc(maps.Keys(b.Classes), func(x, y Class) int {
		return cmp.Or(cmp.Compare(x.Budget, y.Budget), cmp.Compare(x.Name, y.Name))
	}) {
		accounts := b.Classes[c]
		for _, id := range append(accounts.Heaviest(), Other) {
			a, tenant := accounts[id], id.String()
			if id == Other {
				tenant = "other"
			}
			fmt.Fprintf(out, "%s,%s,%s,%s,%s,%s,%d,%d,%d,%d\n", b.Month, node, c.Budget, c.Name, tenant, field(a.Name), a.Requests, a.Used, a.Refusals, a.Refused)
		}
	}
	return out.Bytes()
}

// Read adds the accounts of a file that CSV wrote. After an error, some may have been added.
func (b *Book) Read(file io.Reader) error {
	r := csv.NewReader(file)
	if first, err := r.Read(); err != nil || strings.Join(first, ",") != header {
		return errors.New("line 1 is not the header of a usage file")
	}
	for line := 2; ; line++ {
		f, err := r.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		id, ok := epoch.ParseID(f[4])
		name, err := url.PathUnescape(f[5])
		a := Account{Name: strings.Clone(name)}
		for i, n := range []*int64{&a.Requests, &a.Used, &a.Refusals, &a.Refused} {
			if err == nil {
				*n, err = strconv.ParseInt(f[6+i], 10, 64)
			}
		}
		if err != nil || !ok && f[4] != "other" || f[0] != b.Month {
			return fmt.Errorf("line %d is not an account of %s", line, b.Month)
		}
		b.Add(Class{f[2], f[3]}, id, a)
	}
}
