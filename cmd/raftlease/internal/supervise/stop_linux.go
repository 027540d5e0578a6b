package supervise

import (
	"os"
	"os/signal"
	"syscall"
)

// watchStopSignals starts to watch for a stop signal that is sent directly to this process, which is the keeper or a guard. Neither
// a terminal nor another supervisor sends one. It comes from a service manager that signals all processes, as systemd does
// by default, so it reaches the program too. The program's exit code then does not show whether it has finished its work.
//
// Call end when the program has exited. It returns the first such signal, or 0.
func watchStopSignals() (end func() syscall.Signal) {
	received := make(chan os.Signal, 1)
	for _, s := range StopSignals {
		if !signal.Ignored(s) { // the program must inherit an ignored signal
			signal.Notify(received, s)
		}
	}
	return func() syscall.Signal {
		signal.Stop(received) // waits for a signal that is being delivered
		if len(received) == 0 {
			return 0
		}
		return (<-received).(syscall.Signal)
	}
}
