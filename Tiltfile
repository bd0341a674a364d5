# The inner loop on kind: `kind create cluster && tilt up`. Programs are built here, not in Docker, and are put into images
# of one layer; a change of the operator or of the data plane is in the cluster some seconds after cargo is done with it.

allow_k8s_contexts('kind-kind')

def image(name, folders):
    custom_build(
        name,
        # All of them for each image: cargo would build what they share anew for other choices.
        'cargo build --workspace --bins' +
        ' && strip -o target/debug/%s.stripped target/debug/%s' % (name, name) +
        ' && e2e/image target/%s.tar $EXPECTED_REF /usr/bin/%s target/debug/%s.stripped:/usr/bin/%s' % (name, name, name, name) +
        ' && kind load image-archive target/%s.tar' % name,
        deps=folders + ['Cargo.lock'],
        disable_push=True,
        skips_local_docker=True,
    )

image('orion', ['dataplane', 'crds', 'operator/plan'])
image('orion-operator', ['operator', 'crds', 'dataplane/api'])

k8s_yaml(kustomize('config/overlays/kind'))
k8s_yaml(kustomize('config/samples/minio'))

# The image of groups that name none is in an environment variable, where Tilt does not look by itself.
k8s_image_json_path("{.spec.template.spec.containers[*].env[?(@.name=='ORION_IMAGE')].value}", name='orion-operator', kind='Deployment')
k8s_kind('ReplicationGroup', pod_readiness='ignore')
k8s_resource('orion-operator', port_forwards='8080')
k8s_resource('minio', port_forwards='9000')
