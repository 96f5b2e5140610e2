// What each fault has cost, as a file with a line of JSON for each and as a table for each kind.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"
	"time"
)

type effect struct {
	Fault    string
	Pause    time.Duration // the longest time without an acknowledged write
	Duration time.Duration // until the cluster was whole again
	Clones   int
}

// longestPause measures from that time to the last write.
func (h *history) longestPause(since int64) time.Duration {
	times := []int64{since}
	for _, t := range h.writesSince(since) {
		times = append(times, t.returned)
	}
	slices.Sort(times)
	var longest int64
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i]-times[i-1])
	}
	return time.Duration(longest)
}

func printRow(table io.Writer, name string, effects []effect) {
	if len(effects) == 0 {
		return
	}
	var pauses, durations []float64
	clones := 0
	for _, e := range effects {
		pauses, durations = append(pauses, e.Pause.Seconds()), append(durations, e.Duration.Seconds())
		clones += e.Clones
	}
	slices.Sort(pauses)
	slices.Sort(durations)
	median := func(sorted []float64) float64 { return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2 }
	fmt.Fprintf(table, "%s\t%d\t%.2f s\t%.2f s\t%.1f s\t%d\n", name, len(effects), median(pauses), slices.Max(pauses), median(durations), clones)
}

func printEffects(effects []effect) {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "fault\tcount\tmedian pause\tlongest pause\tmedian until whole\tclones")
	for _, f := range faults {
		printRow(table, f.name, slices.DeleteFunc(slices.Clone(effects), func(e effect) bool { return e.Fault != f.name }))
	}
	printRow(table, "all", effects)
	_ = table.Flush()
}

func reportFiles(names []string) error {
	var effects []effect
	for _, name := range names {
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		for decoder := json.NewDecoder(file); err == nil && decoder.More(); {
			var e effect
			err = decoder.Decode(&e)
			effects = append(effects, e)
		}
		if err = errors.Join(err, file.Close()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	printEffects(effects)
	return nil
}
