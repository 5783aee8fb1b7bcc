/**
 * A real single-node Kubernetes cluster in Linux namespaces, and the images to run on it. To work
 * on it without restarting it:
 *
 *   node --import tsx test/deploy/node/main.ts up
 *       builds the images, and keeps a node up until it is stopped
 *   node --import tsx test/deploy/node/main.ts run 'kubectl get pods'
 *       runs a script in that node; `attachNode` does so from code
 *   node --import tsx test/deploy/node/main.ts load
 *       builds the images again, and imports them into that node
 *
 * A script has kubectl, helm, node and KUBECONFIG, reaches pods and Services, and can read the
 * checkout. It has its own empty home and /tmp, and no route to the host. Its root is an
 * unprivileged user of the host, so create files in `folder` with a script if a pod or another
 * script must change them.
 *
 * The node has no DNS, volume provisioner or registry, and enforces neither network policies nor
 * resource limits. The scheduler does count resource requests against this machine's CPUs and
 * memory. Everything is stored in deploy/ in Epoxy's cache.
 */
export { buildImages, type Images } from "./images.ts";
export { attachNode, type KubeNode, loadImages, startNode } from "./kube-node.ts";
