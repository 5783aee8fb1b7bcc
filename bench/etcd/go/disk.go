package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A disk gives each fsync and fdatasync of its processes a minimum duration. A seccomp filter passes
// these calls to it, and it syncs the file on the caller's behalf. Unlike strace, the filter does not
// stop a process at its other system calls.
type disk struct {
	mutex   sync.Mutex
	minimum time.Duration
	took    []time.Duration
}

// A diskRequest sets the duration, and returns the times of the syncs since the previous request.
type diskRequest struct {
	// Socket is the path at which processes attach from now on, if present.
	Socket string
	SyncMs float64
}

// These are struct seccomp_notif and struct seccomp_notif_resp of linux/seccomp.h.
type (
	notification struct {
		id         uint64
		thread, _  uint32
		call, _    uint32
		_          uint64
		descriptor uint64
		_          [5]uint64
	}
	notificationResponse struct {
		id       uint64
		_        int64
		errno, _ int32
	}
)

// execOnDisk replaces this process by a command whose syncs go to the disk at the socket. It returns
// only if that fails.
func execOnDisk(socket string, command []string) error {
	// The filter applies to one thread, which must be the one that calls exec.
	runtime.LockOSThread()
	connection, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}
	listener, err := filterSyncs()
	if err != nil {
		return fmt.Errorf("cannot install a seccomp filter, which needs Linux 5.19: %w", err)
	}
	if _, _, err := connection.WriteMsgUnix([]byte{0}, unix.UnixRights(listener), nil); err != nil {
		return err
	}
	return unix.Exec(command[0], command, os.Environ())
}

func filterSyncs() (listener int, err error) {
	const jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: jumpIfEqual, K: unix.SYS_FSYNC, Jt: 2},
		{Code: jumpIfEqual, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	// WAIT_KILLABLE_RECV keeps a signal from restarting a sync, as Go's preemption would. SPEC_ALLOW
	// keeps the kernel from slowing the process with more mitigations than it has without a filter.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	descriptor, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(descriptor), nil
}

func (d *disk) handle(request diskRequest) (latencies, error) {
	if request.Socket != "" {
		server, err := net.ListenUnix("unix", &net.UnixAddr{Name: request.Socket})
		if err != nil {
			return latencies{}, err
		}
		go d.accept(server)
	}
	d.mutex.Lock()
	took := d.took
	d.minimum, d.took = durationOf(request.SyncMs/1000), nil
	d.mutex.Unlock()
	return summarize(took), nil
}

func (d *disk) accept(server *net.UnixListener) {
	for {
		connection, err := server.AcceptUnix()
		if err != nil {
			fmt.Fprintln(os.Stderr, "the emulated disk accepts no more processes:", err)
			return
		}
		// A process that sends no listener reports the reason itself.
		if listener, err := receiveDescriptor(connection); err == nil {
			go d.serve(listener)
		}
		connection.Close()
	}
}

func receiveDescriptor(connection *net.UnixConn) (int, error) {
	control := make([]byte, unix.CmsgSpace(4))
	_, length, _, _, err := connection.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:length])
	if err != nil || len(messages) == 0 {
		return 0, errors.Join(errors.New("the message has no descriptor"), err)
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return descriptors[0], nil
}

// serve handles the syncs of one process and its children, until all have ended. Their syncs overlap,
// as they do on an SSD.
func (d *disk) serve(listener int) {
	var syncs sync.WaitGroup
	defer unix.Close(listener)
	defer syncs.Wait()
	for {
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, -1); err != nil || ready[0].Revents == unix.POLLERR {
			continue // Interrupted by a signal.
		}
		if ready[0].Revents&unix.POLLIN == 0 {
			return
		}
		began := time.Now()
		var call notification
		// It fails if a signal has interrupted the caller, which then repeats its call.
		if ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) {
			syncs.Go(func() { d.complete(listener, call, began) })
		}
	}
}

func (d *disk) complete(listener int, call notification, began time.Time) {
	d.mutex.Lock()
	due := began.Add(d.minimum)
	d.mutex.Unlock()
	response := notificationResponse{id: call.id}
	if syncUntil(call, due) != nil {
		response.errno = -int32(unix.EIO)
	}
	d.mutex.Lock()
	d.took = append(d.took, time.Since(began))
	d.mutex.Unlock()
	// It fails only if the caller was killed.
	ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response))
}

// syncUntil syncs the caller's file, and then waits for the rest of the time.
func syncUntil(call notification, due time.Time) error {
	file, err := unix.Open(fmt.Sprintf("/proc/%d/fd/%d", call.thread, int32(call.descriptor)), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(file)
	flush := unix.Fdatasync
	if call.call == unix.SYS_FSYNC {
		flush = unix.Fsync
	}
	if err := flush(file); err != nil {
		return err
	}
	timer, err := newPreciseTimer()
	if err != nil {
		return err
	}
	defer timer.close()
	return timer.sleepUntil(due)
}

func ioctl(descriptor int, request uintptr, argument unsafe.Pointer) (succeeded bool) {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(descriptor), request, uintptr(argument))
	return errno == 0
}
