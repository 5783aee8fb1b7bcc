package epoxy

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// A semaphore keeps a marker in the lock's key, and its holders in slots below it
// (spec/LEASES.md steps 18 to 20).
const (
	markerPrefix = "epoxy-semaphore:"
	slotsMax     = 500
)

func slotKey(name string, slot int) string { return fmt.Sprintf("%s/.lock/slot/%03d", name, slot) }

// markerLimit returns the limit of a semaphore, or 0 if the value is no marker.
func markerLimit(value string) int {
	digits, isMarker := strings.CutPrefix(value, markerPrefix)
	limit, _ := strconv.Atoi(digits)
	if !isMarker || limit < 1 || limit > slotsMax || digits != strconv.Itoa(limit) {
		return 0
	}
	return limit
}

// clearMarker deletes the marker of a semaphore whose last holder has died. It returns false while
// the semaphore has a holder (step 16).
func (c *Client) clearMarker(ctx context.Context, name string, limit int) (bool, error) {
	checks := []Check{{name, HasValue(markerPrefix + strconv.Itoa(limit))}}
	for slot := range limit {
		checks = append(checks, Check{slotKey(name, slot), IsAbsent()})
	}
	result, err := c.Txn(ctx, checks, []Op{OpDelete(name)})
	if err != nil {
		return false, withOutcome(err, false) // the caller has acquired nothing
	}
	return result.OK || result.Failed == 0, nil
}
