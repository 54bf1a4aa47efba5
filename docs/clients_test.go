//go:build clients

package docs

import "testing"

func TestTheGuideToTheClientsDoesWhatItShows(t *testing.T) { follow(t, read(t, clientsGuide)) }
