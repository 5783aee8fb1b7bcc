package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// TestMain lets the test binary stand in for `on-disk`.
func TestMain(m *testing.M) {
	if len(os.Args) > 3 && os.Args[1] == "on-disk" {
		main()
	}
	os.Exit(m.Run())
}

func TestEachSyncOfAProcessTakesTheMinimumAndIsCounted(t *testing.T) {
	folder := t.TempDir()
	socket, d := filepath.Join(folder, "disk"), new(disk)
	_, err := d.handle(diskRequest{Socket: socket, SyncMs: 50})
	check(t, err)
	began := time.Now()
	// An fsync of a folder, and an fdatasync of a file by a child process.
	script := `echo data > "$0/file" && sync "$0" && sync --data "$0/file"`
	if output, err := exec.Command(os.Args[0], "on-disk", socket, "/bin/sh", "-c", script, folder).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	took := time.Since(began)
	syncs, err := d.handle(diskRequest{})
	check(t, err)
	if syncs.Requests != 2 || syncs.P50Ms < 50 || took < 100*time.Millisecond {
		t.Errorf("got %+v in %v", syncs, took)
	}
}
