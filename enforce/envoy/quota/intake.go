package quota

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
)

// What questions may cost in memory. An HAProxy that reports 100,000 tenants is within all of it.
const (
	pollBytesMax = 8 << 20
	// smallPollBytes is always read, so that large questions cannot keep others from their quotas.
	smallPollBytes = 16 << 10
	// intakeBytesMax bounds all questions under way, beyond the first smallPollBytes of each.
	intakeBytesMax = 2 * pollBytesMax
	tenantsEach    = 1 << 17
)

var errIntakeFull = errors.New("too many large questions are under way; ask again")

// intake bounds the memory of the questions that are being read and answered.
type intake struct {
	bytes atomic.Int64
	large sync.Mutex // held while a large question is parsed and answered
}

// take reads a body, and calls use with it unless that fails.
func (in *intake) take(r io.Reader, use func(body []byte)) error {
	counted := &countedBody{Reader: r, intake: in}
	defer func() { in.bytes.Add(-counted.charged()) }()
	body, err := io.ReadAll(counted)
	if err != nil {
		return err
	}
	if len(body) > smallPollBytes {
		in.large.Lock()
		defer in.large.Unlock()
	}
	use(body)
	return nil
}

type countedBody struct {
	io.Reader
	intake *intake
	read   int64
}

func (b *countedBody) charged() int64 { return max(b.read-smallPollBytes, 0) }

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	before := b.charged()
	b.read += int64(n)
	if more := b.charged() - before; more > 0 && b.intake.bytes.Add(more) > intakeBytesMax {
		return n, errIntakeFull
	}
	return n, err
}

// checkLists counts the elements of a JSON text's lists before they are decoded: three bytes
// of text would become a hundred of memory. The outermost lists count as buckets, and all
// others as tenants.
func checkLists(text []byte) error {
	var buckets, tenants int
	var lists uint64 // a bit for each open bracket, the innermost last: 1 for a list
	for i, quoted := 0, false; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case quoted && c == '\\':
			i++
		case quoted:
		case c == '[' || c == '{':
			if lists <<= 1; lists >= 1<<32 {
				return errors.New("lists are nested too deeply")
			}
			if c == '[' {
				lists |= 1
			}
		case c == ']' || c == '}':
			lists >>= 1
		case c == ',' && lists == 1:
			buckets++
		case c == ',' && lists&1 == 1:
			tenants++
		}
	}
	switch {
	case buckets >= reportsEach:
		return fmt.Errorf("buckets: want at most %d", reportsEach)
	case tenants >= tenantsEach:
		return fmt.Errorf("tenants: want at most %d; sum up the others with \"rest\":true", tenantsEach)
	}
	return nil
}
