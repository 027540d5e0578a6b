//go:build linux

package kubernetes

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

var labEnabled = flag.Bool("lab", false, "run the tests on a real Kubernetes control plane")

// labDirEnv is the environment variable that holds the lab's directory. It is set only inside the lab's namespaces.
const labDirEnv = "RAFTLEASE_LAB_DIR"

var (
	lab        *controlPlane // nil if the lab is not running
	skipReason error         // why the lab is not running
)

// The main thread must stay in the lab's namespaces, so it must never be used by onDiscardedThread.
func init() { runtime.LockOSThread() }

func TestMain(m *testing.M) {
	flag.Parse()
	var code int
	var err error
	if dir := os.Getenv(labDirEnv); dir != "" {
		code, err = runInside(m, dir)
	} else {
		skipReason = checkHost()
		if skipReason != nil {
			code = m.Run()
		} else {
			code, err = runIsolated()
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "Kubernetes lab:", err)
		code = 1
	}
	os.Exit(code)
}

// checkHost returns why the lab cannot or should not run.
func checkHost() error {
	switch {
	case testing.Short():
		return errors.New("slow: runs a Kubernetes control plane")
	case !*labEnabled:
		return errors.New("the Kubernetes lab runs only with -lab; see .ci/run kubernetes")
	case os.Geteuid() != 0:
		return errors.New("the Kubernetes lab needs root to create network namespaces")
	}
	for _, program := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w; run `micromamba create -y -p DIR -c conda-forge kubernetes-server kubernetes-client etcd` and add DIR/bin to PATH", err)
		}
	}
	for _, program := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w; run `apt-get install iproute2 nftables`", err)
		}
	}
	return nil
}

// runIsolated builds the programs of the pods and runs this test binary again in new namespaces. There the binary is process
// 1, so the kernel ends all daemons and pods when it exits.
func runIsolated() (code int, err error) {
	dir, err := os.MkdirTemp("", "raftlease-lab-")
	if err != nil {
		return 0, err
	}
	if err := os.Chmod(dir, 0o755); err != nil { // the pods do not run as root
		return 0, err
	}
	programs := filepath.Join(dir, "bin")
	build := []string{"build", "-o", programs + "/", "../../examples/orders", "../../cmd/raftlease"}
	if *jobsEnabled {
		build = append(build, "../external/rehearsal/move")
	}
	if err := errors.Join(runProgram("", "go", build...), buildRelease(dir, programs)); err != nil {
		return 0, errors.Join(err, os.RemoveAll(dir))
	}
	// The scenarios mostly wait, so run more of them at once than there are CPUs. A -test.parallel flag from the user
	// comes later and overrides this one.
	cmd := exec.Command("/proc/self/exe", append([]string{"-test.parallel=5"}, os.Args[1:]...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), labDirEnv+"="+dir), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID, Pdeathsig: unix.SIGKILL}
	if err := cmd.Run(); err != nil {
		return 0, errors.Join(fmt.Errorf("%w; the logs are in %s", err, filepath.Join(dir, "logs")), os.RemoveAll(programs))
	}
	return 0, os.RemoveAll(dir)
}

// runInside starts the control plane and runs the tests, inside the lab's namespaces. It keeps all state in memory,
// because etcd and the nodes would time out on a busy disk.
func runInside(m *testing.M, dir string) (code int, err error) {
	if os.Getpid() != 1 {
		return 0, fmt.Errorf("%s is reserved for the lab itself: unset it", labDirEnv)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return 0, fmt.Errorf("make the mounts private: %w", err)
	}
	state, logs := filepath.Join(dir, "state"), filepath.Join(dir, "logs")
	err = errors.Join(os.Mkdir(state, 0o755), os.Mkdir(logs, 0o755),
		unix.Mount("proc", "/proc", "proc", 0, ""), unix.Mount("tmpfs", state, "tmpfs", 0, "mode=755"), setUpRouter())
	if err != nil {
		return 0, err
	}
	lab, err = startControlPlane(filepath.Join(dir, "bin"), state, logs)
	if err != nil {
		return 0, err
	}
	return m.Run(), nil
}
