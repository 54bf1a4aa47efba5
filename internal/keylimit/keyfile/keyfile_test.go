package keyfile_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func per(sources ...policy.Source) *policy.Limit { return &policy.Limit{Name: "site", Per: sources} }

func perHost() *policy.Limit { return per(policy.Source{From: policy.Host}) }

func read(limit *policy.Limit, text string) (*keyfile.List, error) {
	return keyfile.Read(strings.NewReader(text), limit, (&config.KeysFile{Limit: *limit}).ParseAmounts, nil)
}

func mustRead(t *testing.T, limit *policy.Limit, text string) *keyfile.List {
	t.Helper()
	list, err := read(limit, text)
	if err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return list
}

func amountOf(list *keyfile.List, key string) string {
	if allowed := list.Find([]byte(key)); allowed != nil {
		return allowed.String()
	}
	return "unlisted"
}

func TestAFileReadsTheSameHoweverItIsSaved(t *testing.T) {
	const rows = "example.com,100/s\n*.shop.example,20/s\nxn--bcher-kva.example,5/s\n"
	want := mustRead(t, perHost(), rows)
	if got := amountOf(want, "*.shop.example"); got != "20/s" || want.Len() != 3 {
		t.Fatalf("the wildcard has %s, among %d keys", got, want.Len())
	}
	forms := textfiletest.Tables("domain,limit\n" + rows)
	delete(forms, "decimal commas") // these two would change the dots of the names
	delete(forms, "quoted decimal comma")
	delete(forms, "totals") // a bad line
	for name, text := range map[string]string{
		"no header":             rows,
		"no header, semicolons": strings.ReplaceAll(rows, ",", ";"),
		"no header, tabs":       strings.ReplaceAll(rows, ",", "\t"),
		"only a title":          "Our domains in 2027\n\n" + rows,
		"a foreign header":      "Domäne;Grenze\n" + strings.ReplaceAll(rows, ",", ";"),
		"upper case":            "DOMAIN,LIMIT\nEXAMPLE.COM,100/S\n*.SHOP.EXAMPLE,20/SEC\nBÜCHER.EXAMPLE,5/S\n",
		"other spellings":       "bücher.example.,5 per second\n*.shop.example.,20rps\nexample.com:443,100r/s\n",
		"quotes":                "#TYPE Domain\n\"Host\",\"Rate\"\n\"example.com\",\"100/s\"\n\"*.shop.example\",\"20/s\"\n\"bücher.example\",\"5/s\"\n",
		"extra columns":         "example.com,100/s,Ann,30/Dec/2026\n*.shop.example,20/s,\"two\nlines, \"\"quoted\"\"\"\nbücher.example,5/s,7\n",
		"an ID first":           "1,example.com,gold,100/s\n2,*.shop.example,,20/s\n3,bücher.example,,5/s\n",
		"named columns":         "Limit;Owner;Requests/day;Domain name\n100/s;a.b;7;example.com\n20/s;;8;*.shop.example\n5/s;;9;bücher.example\n",
		"period in the header":  "Domain,Limit (req/s)\nexample.com,100\nDomain,Limit (req/s)\n*.shop.example,20\nbücher.example,5\n",
		"a repeated line":       rows + "EXAMPLE.com,100/sec\n",
	} {
		forms[name] = text
	}
	all := textfiletest.Each(forms)
	for name, text := range all {
		if got, err := read(perHost(), text); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got.Digest != want.Digest || got.Len() != 3 || got.Skipped != 0 {
			t.Errorf("%s: %d keys with another meaning, or with problems: %q", name, got.Len(), got.Report())
		}
	}
	if swapped := mustRead(t, perHost(), "example.com,20/s\n*.shop.example,100/s\nbücher.example,5/s\n"); swapped.Digest == want.Digest {
		t.Error("files with swapped amounts have the same digest")
	}
}

// Nodes compare their digests, so another value would raise the alarm files-differ during an upgrade.
func TestTheDigestOfAFileIsStable(t *testing.T) {
	const want = 0xe2cdcd82fa037219
	list := mustRead(t, perHost(), "Example.com.,100/s\n*.shop.example,20/s\nbücher.example,10/s,1M/month\nretired.example,blocked\n")
	if list.Digest != want {
		t.Errorf("got the digest %#x, want %#x", list.Digest, uint64(want))
	}
}

func TestAmountsAreWrittenAsInTheConfiguration(t *testing.T) {
	const both = "10/s and 1000/hour"
	for text, want := range map[string]string{
		"a.example,10/s,1000/hour":                          both,
		"a.example,\"[1k/hour, 10/s]\"":                     both,
		"a.example;10/s,1000/hour":                          both,
		"a.example,10/s;1000/hour":                          both,
		"a.example,10/s and 1000/hour":                      both,
		"a.example,10/s 1000/hour":                          both,
		"domain,limit\na.example,10/s,1000/hour":            both,
		"host,per second,per hour\na.example,10,1000":       both,
		"host,rps,requests per month\na.example,,5M":        "5000000/month",
		"b.example,,1/day\na.example,10/s,1000/hour":        both,
		"host,per second,quota\na.example,10/s,1000/hour":   both,
		"host,limit,hourly quota\na.example,10/s,1000/hour": both,
		"host,rps\na.example,Unlimited":                     "unlimited",
		"a.example,BLOCKED":                                 "blocked",
		"host,limit,price\na.example,10/s,\"$20/month\"":    "10/s",
	} {
		if list := mustRead(t, perHost(), text); amountOf(list, "a.example") != want || list.Skipped > 0 {
			t.Errorf("%q gives %s %q, want %s", text, amountOf(list, "a.example"), list.Report(), want)
		}
	}
	tokens := perHost()
	tokens.Unit = "tokens"
	if list := mustRead(t, tokens, "a.example,2k tokens/min\nb.example,$5/month\n"); amountOf(list, "a.example") != "2000/min" || list.Skipped != 1 {
		t.Errorf("in tokens: %s, %q", amountOf(list, "a.example"), list.Report())
	}
}

func TestAFileGivesATokenBucketAFractionalRate(t *testing.T) {
	bucket := perHost()
	bucket.Burst = 3
	for text, want := range map[string]string{
		"a.example,2.5/s\n":                     "5/2s",
		"a.example;2,5/s\n":                     "5/2s",
		"a.example,\"2,5/s\"\n":                 "5/2s",
		"a.example\t0,125/s\t900/hour\n":        "1/8s and 900/hour",
		"a.example;900/hour and 2,25/s\n":       "9/4s and 900/hour",
		"domain;limit (req/s)\na.example;2,5\n": "5/2s",
		"domain,rps\na.example,2.5\n":           "5/2s",
		// These commas may separate thousands, or cells.
		"b.example;1/s\na.example;2,500/s\n":       "unlisted",
		"domain,rps\nb.example,1\na.example,2,5\n": "unlisted",
	} {
		if list := mustRead(t, bucket, text); amountOf(list, "a.example") != want {
			t.Errorf("%q: got %s and %q, want %s", text, amountOf(list, "a.example"), list.Report(), want)
		}
	}
}

func TestABadLineIsNamedAndSkipped(t *testing.T) {
	for line, want := range map[string]string{
		"https://c.example/,5/s":   "no scheme and no path",
		"c.example,100":            "has no period",
		"c.example":                "the amount is missing",
		",5/s":                     "the key is missing",
		"c.example,1.000/s":        "may mean 1/s or 1000/s",
		"c.example,2.5/s":          "counts in windows; fix: write 5/2s",
		"c.example,5/s,9/huor":     "is not per day",
		"c.example,5/s,9/s":        "a second amount for the same period",
		"c.example,5 tokens/s":     "is not in requests",
		"c.example,\"5/s":          "the quotes do not match",
		"c..example,5/s":           "not a host's name",
		"c*.example,5/s":           "a * can stand only",
		"b\xfccher.example,5/s":    "not UTF-8",
		"#N/A,5/s":                 "no scheme and no path",
		"A.example,2/s":            "line 1 gives the same key another amount",
		"<b>\x1b[2J</b>x .com,5/s": `\x1b[2J`,
	} {
		list := mustRead(t, perHost(), "a.example,1/s\n"+line+"\nb.example,3/s,\"note\"\n")
		report := strings.Join(list.Report(), "\n")
		if list.Len() != 2 || amountOf(list, "a.example") != "1/s" || list.Skipped != 1 || !strings.HasPrefix(report, "skipped line 2: ") || !strings.Contains(report, want) {
			t.Errorf("%q: %d keys and the report %q, want %q", line, list.Len(), report, want)
		}
	}
	for _, text := range []string{
		"c.example,100\na.example,1/s\n", "host,rps\nc.example,1,000\na.example,1\n",
		"host,rps,notes\nc.example,1,000\na.example,1\n", "c.example,1,500/s\na.example,1/s\n",
	} {
		if list := mustRead(t, perHost(), text); list.Skipped != 1 || list.Len() != 1 || amountOf(list, "a.example") != "1/s" {
			t.Errorf("%q: %d keys, %q", text, list.Len(), list.Report())
		}
	}
	report := mustRead(t, perHost(), "a.example,1/s\n"+strings.Repeat("c.example,100\n", 500)).Report()
	if len(report) != 11 || report[10] != "skipped 490 more lines" {
		t.Errorf("the report of 500 bad lines: %q", report)
	}
}

func TestOtherKeysAreCanonicalAndSecretsAreNeverQuoted(t *testing.T) {
	header := policy.Source{From: policy.Header, Name: "X-Api-Key"}
	list := mustRead(t, per(header), "Customer,API key,Limit\nAcme,Sk-SECRET1,5/s\nAcme,Sk-SECRET1,6/s\nAcme,5/s,Sk-SECRET2\nAcme,Bearer SECRET3,5/s\nAcme,1.2E+15,5/s\n")
	if amountOf(list, "Sk-SECRET1") != "5/s" || list.Len() != 1 || list.Skipped != 4 || strings.Contains(fmt.Sprint(list.Report()), "SECRET") {
		t.Errorf("%d keys, %q", list.Len(), list.Report())
	}
	for _, text := range []string{"acme,2001:DB8::1,5/s\n", "\"acme,2001:db8::/64\",5/s\n", "acme,2001:db8::2;5/s\n"} {
		if list = mustRead(t, per(header, policy.Source{From: policy.Client}), text); amountOf(list, "acme,2001:db8::/64") != "5/s" {
			t.Errorf("a key of two parts in %q: %q", text, list.Report())
		}
	}
}

// huge is a file that must be rejected by its size alone.
type huge struct{ io.Reader }

func (huge) Seek(int64, int) (int64, error) { return keyfile.MaxBytes + 1, nil }

func TestAnUnusableFileIsRejected(t *testing.T) {
	for text, want := range map[string]string{
		"":                                "has no keys",
		"domain,limit\n":                  "has no keys",
		"domain,limit\na.example,5\n":     "no line is valid; line 2",
		"a.example,1/s\nb.exa":            "line 2 is not valid and has no line end",
		"a.example,1/s\nb.example,10":     "half written",
		"a.example,1/s\n\x00\x00\x00":     "half written",
		strings.Repeat("acme,pro\n", 300): "has no keys",
		"PK\x03\x04":                      "the file has no keys",
		strings.Repeat("\r\n", keyfile.MaxLines) + "a.example,1/s": "more than 2000000 lines",
	} {
		if _, err := read(perHost(), text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %q", text, err, want)
		}
	}
	if _, err := keyfile.Read(huge{}, perHost(), nil, nil); err == nil || !strings.Contains(err.Error(), "larger than 256 MiB") {
		t.Errorf("a huge file: %v", err)
	}
}

func domains(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "www.customer-%d.example,%d/s\n", i, 100+i%50)
	}
	return b.String()
}

func TestEveryKeyOfALongFileIsFoundByTextAndByHash(t *testing.T) {
	const n = 30_000 // several chunks
	list := mustRead(t, perHost(), domains(n))
	hash := func(key []byte) (sum uint64) {
		for _, c := range key {
			sum = (sum + uint64(c)) * 0x9e3779b97f4a7c15
		}
		return sum
	}
	byHash := list.ByHash(hash)
	for i := range n {
		key := fmt.Appendf(nil, "www.customer-%d.example", i)
		if got := list.Find(key); got == nil || got.Amounts[0].Units != int64(100+i%50) || !bytes.Equal(byHash(hash(key)), key) {
			t.Fatalf("%s has %v", key, got)
		}
		if list.Find(key[1:]) != nil || byHash(hash(key[1:])) != nil {
			t.Fatalf("%s is found", key[1:])
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("Title\nDomain;Limit/s\n\"a.example\";5\n*.bücher.example;\"1/s, 2/min\";\"x\ny\"\n")
	f.Add("a,b,1/s\n\"\n,,,\n")
	f.Add(textfiletest.UTF16("a.example\t1/s"))
	f.Fuzz(func(t *testing.T, text string) {
		for _, limit := range []*policy.Limit{perHost(), per(), per(policy.Source{From: policy.Path}, policy.Source{From: policy.Host})} {
			list, err := read(limit, text)
			if err != nil {
				if strings.Contains(err.Error(), "changed while") {
					t.Fatal("the file has more keys than lines")
				}
				continue
			}
			for _, allowed := range list.Samples() {
				if err := allowed.Validate(); err != nil {
					t.Fatal(err)
				}
			}
			if list.Len() == 0 || len(list.Report()) > 11 {
				t.Fatalf("%d keys, %q", list.Len(), list.Report())
			}
		}
	})
}

// peakHeap returns the most heap memory that the process had in use while it ran f.
func peakHeap(f func()) (peak uint64) {
	done := make(chan struct{})
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for tick := time.Tick(time.Millisecond); ; {
			peak = max(peak, heapInUse())
			select {
			case <-done:
				return
			case <-tick:
			}
		}
	})
	f()
	close(done)
	sampling.Wait()
	return max(peak, heapInUse())
}

func heapInUse() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func BenchmarkLoad(b *testing.B) {
	for _, lines := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(lines), func(b *testing.B) {
			file := config.KeysFile{Path: filepath.Join(b.TempDir(), "domains.csv"), Limit: *perHost()}
			os.WriteFile(file.Path, []byte(domains(lines)), 0o600)
			var peak, kept uint64
			for b.Loop() {
				runtime.GC()
				var list *keyfile.List
				before := heapInUse()
				peak = max(peak, peakHeap(func() { list, _ = file.Read(nil) })-before)
				runtime.GC()
				kept = heapInUse() - before
				if list.Len() != lines {
					b.Fatalf("%d keys", list.Len())
				}
			}
			b.ReportMetric(float64(kept)/(1<<20), "MiB-kept")
			b.ReportMetric(float64(peak)/(1<<20), "MiB-peak")
		})
	}
}

func TestNoRowIsDroppedInSilence(t *testing.T) {
	perCustomer := per(policy.Source{From: policy.Header, Name: "X-Customer"})
	for name, c := range map[string]struct {
		text, amount string // of the key total
		skipped      int
		says         string
	}{
		"a plain number":       {"key,limit (req/s)\nacme,5\ntotal,7\n", "7/s", 0, "line 3: it is read as a key, but may be a sum"},
		"a period":             {"key,limit (req/s)\nacme,5\ntotal,7/s\n", "7/s", 0, ""},
		"a bad amount":         {"acme,5/s\ntotal,7/x\n", "unlisted", 1, "skipped line 2"},
		"a sum":                {"acme,5/s\ntotal,5\n", "unlisted", 1, "if the row is a sum, delete it"},
		"a sum without an end": {"acme,5/s\ntotal,5", "unlisted", 1, "if the row is a sum, delete it"},
		"in another column":    {"name,key,limit\nAcme,acme,5/s\nTotal,t1,lots\n", "unlisted", 1, "skipped line 3"},
		"a bad first row":      {"total,lots\nacme,5/s\n", "unlisted", 0, "line 1 is read as a title or a header"},
	} {
		list := mustRead(t, perCustomer, c.text)
		said := strings.Join(append(list.Report(), list.Notes...), "\n")
		if amountOf(list, "total") != c.amount || list.Skipped != c.skipped || !strings.Contains(said, c.says) || (said == "") != (c.says == "") {
			t.Errorf("%s: got %s, %d skipped lines and %q", name, amountOf(list, "total"), list.Skipped, said)
		}
	}
}
