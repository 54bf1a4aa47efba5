//go:build clients

package manual

import "testing"

func TestTheGuideToTheClientsDoesWhatItShows(t *testing.T) { follow(t, read(t, clientsGuide)) }
