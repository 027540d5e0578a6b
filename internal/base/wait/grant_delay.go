package wait

// FirstStart is part of the message of a cluster that starts for the first time.
const FirstStart = "because this is the cluster's first start"
