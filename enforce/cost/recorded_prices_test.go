//go:build recorded

package cost

import (
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
)

var (
	priceTable = flag.String("prices", "", "a price table")
	pricedFile = flag.String("priced", "", "the file to write for scripts/compare-prices.py")
)

// tablePrefix returns the prefix of the provider's models in the price table.
func (r *recording) tablePrefix() string {
	name := r.provider()
	if prefix := map[string]string{"openai.azure": "azure", "aiplatform": "vertex_ai", "generativelanguage": "gemini", "x.ai": "xai"}[name]; prefix != "" {
		return prefix
	}
	name, _, _ = strings.Cut(name, ".")
	return name
}

// The test also writes each response with its price, for comparison with another calculator.
func TestNoStatedUsageIsBilledAsFree(t *testing.T) {
	text, _ := os.ReadFile(*priceTable)
	table, err := pricing.ReadTable(text)
	if err != nil {
		t.Fatalf("-prices %q: %v", *priceTable, err)
	}
	out, err := os.Create(*pricedFile)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	err = filepath.WalkDir(*cassettes, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".yaml" {
			return err
		}
		for i, r := range readCassette(path) {
			req, err := llm.Read(r.request, r.requestBody)
			if err != nil || r.status != http.StatusOK || r.usage().counted == 0 {
				continue
			}
			list := &pricing.List{Table: table, Providers: []string{r.tablePrefix()}}
			usage := exchange{req: &req, header: r.header, body: string(r.body), whole: true}.run(1000).Usage
			price, _ := spending.PriceOf(list, &req)
			call := spending.CallOf(list, price, &req, &usage)
			if price != nil && call.Cost().CeilMicro() == 0 {
				t.Errorf("%s, %d: %+v is free", path, i, usage)
			}
			store := spending.New(spending.Config{Random: rand.Uint64})
			store.Add(time.Now(), &call)
			var events []any
			for _, e := range r.events {
				events = append(events, e.v)
			}
			json.NewEncoder(out).Encode(map[string]any{
				"name": fmt.Sprint(filepath.Base(path), "#", i), "path": r.request.URL.Path, "provider": r.tablePrefix(), "events": events,
				"price": price, "usage": usage, "usd": call.Cost().String(), "unpriced": store.Unpriced(time.Now()),
			})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
