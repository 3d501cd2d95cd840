//! Certificates and their extensions. An input is a chain that ends with its trusted certificate.
//! The others are signed again, because constraints and policies apply only to a signed chain.

#![no_main]

// Private source of the product, of which this target uses only a part.
#[allow(dead_code, unused_imports)]
#[path = "../../../../../transport/tls/src/x509/mod.rs"]
mod x509;

use std::sync::LazyLock;
use std::time::Duration;

use keystead_fuzz::{join, split, write_seeds};
use rcgen::{
    BasicConstraints, CertificateParams, CrlDistributionPoint, CustomExtension, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    NameConstraints, SanType, SigningKey as _,
};
use tokio_rustls::rustls::pki_types::UnixTime;
use x509::{Certificate, Purpose, Refusal};

/// The Ed25519 key of every certificate. It is fixed, so that an input can be replayed.
static KEY: LazyLock<KeyPair> = LazyLock::new(|| {
    let pkcs8 = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    KeyPair::try_from([&pkcs8[..], &[7; 32]].concat()).unwrap()
});

libfuzzer_sys::fuzz_target!(init: write_seeds(seeds), |input: &[u8]| {
    let _ = verify(input).map_err(|refusal| refusal.to_string());
});

fn verify(input: &[u8]) -> Result<(), Refusal> {
    let mut parts = split(input);
    let roots = [Certificate::parse(parts.pop().unwrap())?];
    let issued = parts
        .iter()
        .map(|der| Certificate::parse(&signed(der).unwrap_or_default()));
    let issued: Vec<_> = issued.collect::<Result<_, _>>()?;
    let (leaf, intermediates) = issued.split_first().unwrap_or((&roots[0], &[]));
    let now = UnixTime::since_unix_epoch(Duration::from_secs(1_800_000_000));
    x509::chain::verify(leaf, intermediates, &roots, Purpose::Server, now)?;
    leaf.check_host("a.example.com")
        .and(leaf.check_host("10.0.0.1"))
}

/// The signed part follows the outer header. After it come the algorithm and the signature.
fn signed(der: &[u8]) -> Option<Vec<u8>> {
    let (unsigned, _) = der.split_last_chunk::<64>()?;
    let (content, _) = unsigned.get(4..)?.split_last_chunk::<10>()?;
    Some([unsigned, &KEY.sign(content).unwrap()].concat())
}

fn seeds() -> Vec<Vec<u8>> {
    let certificate = |subject, issuer| {
        let issuer = Issuer::new(with_all_extensions(issuer), &*KEY);
        with_all_extensions(subject)
            .signed_by(&*KEY, &issuer)
            .unwrap()
            .der()
            .to_vec()
    };
    let chain = [
        certificate("leaf", "ca"),
        certificate("ca", "root"),
        certificate("root", "root"),
    ];
    let seeds = [0, 1, 2].map(|first| join(chain[first..].to_vec()));
    for seed in &seeds {
        verify(seed).expect("a seed is valid");
    }
    seeds.into()
}

fn with_all_extensions(name: &str) -> CertificateParams {
    let mut params =
        CertificateParams::new(["*.example.com", "10.0.0.1"].map(String::from)).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.subject_alt_names.extend([
        SanType::Rfc822Name("ann@example.com".try_into().unwrap()),
        SanType::URI("spiffe://ann@example.com:1/a".try_into().unwrap()),
    ]);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(2));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    params.crl_distribution_points = vec![CrlDistributionPoint {
        uris: vec!["file:crl".into()],
    }];
    params.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![
            GeneralSubtree::DnsName("example.com".into()),
            GeneralSubtree::IpAddress("10.0.0.0/8".parse().unwrap()),
        ],
        excluded_subtrees: vec![GeneralSubtree::Rfc822Name("bob@example.com".into())],
    });

    let mut add = |oid: &[u64], der: &[u8]| {
        params
            .custom_extensions
            .push(CustomExtension::from_oid_content(oid, der.into()));
    };
    // Policies, their constraints, the inhibition of anyPolicy, and authority information access.
    add(&[2, 5, 29, 32], b"\x30\x06\x30\x04\x06\x02\x2a\x03");
    add(&[2, 5, 29, 36], b"\x30\x06\x80\x01\x00\x81\x01\x01");
    add(&[2, 5, 29, 54], b"\x02\x01\x01");
    add(
        &[1, 3, 6, 1, 5, 5, 7, 1, 1],
        b"\x30\x08\x30\x06\x06\x01\x2a\x86\x01a",
    );
    // Below the root, policy mappings would make the chain invalid.
    if name == "root" {
        add(&[2, 5, 29, 33], b"\x30\x08\x30\x06\x06\x01\x2a\x06\x01\x2b");
    }
    params
}
