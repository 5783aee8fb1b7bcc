/** The addresses, credentials and configuration files of the node's components. */
import { generateKeyPairSync, randomBytes } from "node:crypto";

export const nodeName = "node";
export const nodeAddress = "10.99.0.1";
export const serviceCidr = "10.96.0.0/24";
export const podCidr = "10.98.0.0/24";
/** On a tmpfs that exists only in the sandbox. */
export const configFolder = "/run/kube";

/** The files in `configFolder`, by name. JSON is also YAML. */
export function configFiles(pauseImage: string, cniFolder: string): Record<string, string> {
  const token = randomBytes(16).toString("hex");
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const ipam = { type: "host-local", subnet: podCidr, routes: [{ dst: "0.0.0.0/0" }] };
  return {
    "tokens.csv": `${token},admin,admin,system:masters\n`,
    "service-accounts.key": privateKey.export({ type: "sec1", format: "pem" }).toString(),
    kubeconfig: JSON.stringify(kubeconfig(token)),
    "kubelet.json": JSON.stringify(kubelet),
    "containerd.toml": containerd(pauseImage, cniFolder),
    // With ptp, all traffic between pods is routed by the node, so a pod reaches itself through a
    // Service without hairpin mode.
    "cni/pods.conflist": JSON.stringify({
      cniVersion: "1.0.0",
      name: "pods",
      plugins: [{ type: "ptp", ipam }],
    }),
    "resolv.conf": "",
  };
}

/**
 * The command of each component. The controller manager needs the API server's certificate, so
 * `clients` start after `servers`.
 */
export const components = {
  servers: {
    etcd: "etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379",
    containerd: "containerd --config containerd.toml",
    "kube-apiserver": `kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=pki --advertise-address=${nodeAddress}
      --token-auth-file=tokens.csv --authorization-mode=RBAC --service-cluster-ip-range=${serviceCidr}
      --service-account-key-file=service-accounts.key --service-account-signing-key-file=service-accounts.key
      --service-account-issuer=https://${nodeAddress} --kubelet-preferred-address-types=InternalIP`,
  },
  clients: {
    // The long grace period keeps a stalled machine from being taken for a failed node.
    "kube-controller-manager": `kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0
      --root-ca-file=pki/apiserver.crt --node-monitor-grace-period=1h --pvclaimbinder-sync-period=3s --flex-volume-plugin-dir=volume-plugins`,
    "kube-scheduler": "kube-scheduler --kubeconfig=kubeconfig --leader-elect=false --secure-port=0",
    // Zero leaves the host's conntrack settings as they are.
    "kube-proxy": `kube-proxy --kubeconfig=kubeconfig --cluster-cidr=${podCidr} --conntrack-max-per-core=0
      --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0`,
    kubelet: `kubelet --kubeconfig=kubeconfig --config=kubelet.json --node-ip=${nodeAddress} --cert-dir=pki`,
  },
};

function kubeconfig(token: string): object {
  const cluster = {
    server: `https://${nodeAddress}:6443`,
    "certificate-authority": `${configFolder}/pki/apiserver.crt`,
  };
  return {
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "test", cluster }],
    users: [{ name: "admin", user: { token } }],
    contexts: [{ name: "test", context: { cluster: "test", user: "admin" } }],
    "current-context": "test",
  };
}

/**
 * The sandbox cannot write to cgroups, so resource limits are not enforced. The host's disk usage
 * must not evict pods or images.
 */
const kubelet = {
  apiVersion: "kubelet.config.k8s.io/v1beta1",
  kind: "KubeletConfiguration",
  featureGates: { KubeletInUserNamespace: true },
  cgroupsPerQOS: false,
  enforceNodeAllocatable: [],
  failSwapOn: false,
  localStorageCapacityIsolation: false,
  imageGCHighThresholdPercent: 100,
  evictionHard: { "memory.available": "1Mi" },
  resolvConf: `${configFolder}/resolv.conf`,
  volumePluginDir: `${configFolder}/volume-plugins`,
  containerRuntimeEndpoint: "unix:///run/containerd/containerd.sock",
  authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
  authorization: { mode: "AlwaysAllow" },
};

function containerd(pauseImage: string, cniFolder: string): string {
  return `version = 2
[plugins."io.containerd.internal.v1.opt"]
  path = "${configFolder}/opt"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "${pauseImage}"
  disable_cgroup = true
  disable_apparmor = true
  disable_hugetlb_controller = true
  restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "${cniFolder}"
  conf_dir = "${configFolder}/cni"
`;
}
