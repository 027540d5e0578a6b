// Package kubernetes is the Kubernetes lab. Its tests deploy examples/orders with the unchanged manifests
// of deploy/kubernetes on a real control plane: etcd, API server, controller manager and scheduler.
//
// Only the kubelet is a stand-in. It runs each pod as a non-root process with its own network namespace,
// host name and volumes, and it runs the pod's probes. Like a real kubelet it publishes a pod's address
// only after the container has started. Packets to a dead pod vanish without an error. It does not
// enforce resource limits, seccomp profiles or a read-only root file system.
//
// A site is a Kubernetes namespace with machines of its own. Each test has a site, and all sites share the
// control plane. An oracle reads the pods' logs and fails the test if two holders of a lease overlap, or if
// a token repeats or falls.
//
// TestManual_WorksAsPrinted takes the steps with kubectl from the text of docs/operations, and runs them in a shell.
//
// The lab runs only on request, as root on Linux:
//
//	# the fixed scenarios, and the steps of the manual
//	go test ./test/kubernetes -v -timeout 30m -lab
//	# deployments and a change of store during a run
//	go test ./test/kubernetes -v -timeout 30m -lab -run TestJobs_ -lab.jobs -parallel 6
//	# random operations
//	go test ./test/kubernetes -v -timeout 3h -lab -run TestOperations_EndInAHealthyService -lab.operations 200
//
// It needs ip and nft, and etcd, kube-apiserver, kube-controller-manager, kube-scheduler and kubectl on the
// PATH. It runs in private network, mount and PID namespaces, so it reaches nothing else and leaves no
// process behind. After a failure it keeps the logs and prints their directory.
package kubernetes
