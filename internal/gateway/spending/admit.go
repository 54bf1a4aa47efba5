package spending

import (
	"strings"

	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// This file decides at which price a request is admitted.

// Admit is [PriceOf] for a request that can still be refused. It also returns an error if the request
// asks for a mode or a tool without a price.
func Admit(list *pricing.List, req *llm.Request) (*pricing.Price, error) {
	price, err := PriceOf(list, req)
	if err != nil {
		return nil, err
	}
	mode := modeOf(req, &llm.Usage{})
	if err := price.CheckOptions(&mode, feesOf(price, req)); err != nil {
		return nil, err
	}
	return price, nil
}

// feesOf returns the kinds that a request may be charged for its tools.
func feesOf(price *pricing.Price, req *llm.Request) (fees pricing.KindSet) {
	add := func(applies bool, k pricing.Kind) {
		if applies {
			fees |= 1 << k
		}
	}
	add(req.Tools&llm.WebSearch != 0 || alwaysSearches(price, req), pricing.Searches)
	add(req.Tools&llm.MapSearch != 0, pricing.MapSearches)
	add(req.Tools&llm.FileSearch != 0, pricing.FileSearches)
	add(req.Tools&llm.CodeInterpreter != 0, pricing.CodeSessions)
	return fees
}

// alwaysSearches reports whether a request is for one of OpenAI's search models, whose responses do not
// state their search.
func alwaysSearches(price *pricing.Price, req *llm.Request) bool {
	return req.API == llm.Chat && (req.SearchSize != "" || strings.Contains(price.Name, "-search-"))
}

// ApplyDeployments accounts for the models that the URLs of a request's backends select. The request's own
// model is only a claim then, so the one with the highest price replaces it. So does one without a price, which
// [Admit] then refuses.
func ApplyDeployments(list *pricing.List, req *llm.Request, deployments []string) {
	for _, name := range deployments {
		deployed, err := list.Find(name)
		if err != nil {
			req.Model = name
			return
		}
		if claimed, _ := list.Find(req.Model); claimed == nil || !deployed.ByTokens || deployed.Exceeds(claimed) {
			req.Model = name
		}
	}
}
