package main

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A preciseTimer is a timerfd of Linux. time.Sleep may be a millisecond late, because Go waits for
// timers in whole milliseconds.
type preciseTimer struct {
	descriptor int
	file       *os.File
}

func newPreciseTimer() (preciseTimer, error) {
	// Non-blocking, so that a read parks the goroutine and not its thread.
	descriptor, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	return preciseTimer{descriptor, os.NewFile(uintptr(descriptor), "timerfd")}, err
}

func (t preciseTimer) sleepUntil(due time.Time) error {
	wait := time.Until(due)
	if wait <= 0 {
		return nil
	}
	if err := unix.TimerfdSettime(t.descriptor, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(wait.Nanoseconds())}, nil); err != nil {
		return err
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

func (t preciseTimer) close() { t.file.Close() }
