//! Tells the addresses of the public internet from all others, such as those of the cluster's own
//! network and of a cloud's metadata server.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Parses a host that is an IP address. An IPv6 address may have the brackets of a URL.
pub(super) fn parse_address(host: &str) -> Option<IpAddr> {
    let inner = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    inner.unwrap_or(host).parse().ok()
}

/// Whether an address is on the public internet.
pub(super) fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    }
}

/// Whether an address is link-local, or another one at which a cloud serves a machine's metadata.
pub(super) fn is_link_local(address: IpAddr) -> bool {
    match address {
        // The second one is Alibaba's metadata server.
        IpAddr::V4(address) => address.is_link_local() || address.octets() == [100, 100, 100, 200],
        IpAddr::V6(address) => match address.segments() {
            [0, 0, 0, 0, 0, 0 | 0xffff, high, low]
            | [0x64, 0xff9b, 0, 0, 0, 0, high, low]
            | [0x2002, high, low, ..] => is_link_local(embedded_v4(high, low).into()),
            // The metadata servers of AWS and Google.
            [0xfd00, 0xec2, ..] | [0xfd20, 0xce, ..] => true,
            _ => address.is_unicast_link_local(),
        },
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    #[expect(clippy::match_same_arms, reason = "each arm names one range")]
    match address.octets() {
        // "This network".
        [0, ..] => false,
        // Carrier-grade NAT.
        [100, 64..=127, ..] => false,
        // IETF protocol assignments.
        [192, 0, 0, _] => false,
        // 6to4 relays.
        [192, 88, 99, _] => false,
        // Benchmarking.
        [198, 18 | 19, ..] => false,
        // Multicast and reserved.
        [224..=255, ..] => false,
        _ => {
            !address.is_loopback()
                && !address.is_private()
                && !address.is_link_local()
                && !address.is_documentation()
        }
    }
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    match address.segments() {
        // The unspecified address, and IPv4-compatible and IPv4-mapped addresses.
        [0, 0, 0, 0, 0, 0 | 0xffff, high, low] if address != Ipv6Addr::LOCALHOST => {
            is_public_v4(embedded_v4(high, low))
        }
        // NAT64 and 6to4 embed an IPv4 address too.
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => {
            is_public_v4(embedded_v4(high, low))
        }
        // Teredo and the documentation range.
        [0x2001, 0 | 0xdb8, ..] => false,
        // Global unicast is 2000::/3. Everything else is local, multicast or unassigned.
        [first, ..] => first & 0xe000 == 0x2000,
    }
}

/// Returns the IPv4 address that two segments of an IPv6 address hold.
fn embedded_v4(high: u16, low: u16) -> Ipv4Addr {
    Ipv4Addr::from_bits(u32::from(high) << 16 | u32::from(low))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("8.8.8.8", true)]
    #[case("0.0.0.0", false)]
    #[case("0.1.2.3", false)]
    #[case("10.0.0.1", false)]
    #[case("100.64.0.1", false)]
    #[case("100.63.0.1", true)]
    #[case("127.0.0.1", false)]
    #[case("127.255.0.1", false)]
    #[case("169.254.169.254", false)]
    #[case("169.254.170.23", false)]
    #[case("172.16.0.1", false)]
    #[case("172.32.0.1", true)]
    #[case("192.0.0.1", false)]
    #[case("192.0.2.1", false)]
    #[case("192.168.1.1", false)]
    #[case("198.18.0.1", false)]
    #[case("198.20.0.1", true)]
    #[case("224.0.0.1", false)]
    #[case("240.0.0.1", false)]
    #[case("255.255.255.255", false)]
    #[case("::", false)]
    #[case("::1", false)]
    #[case("::ffff:127.0.0.1", false)]
    #[case("::ffff:10.0.0.1", false)]
    #[case("::ffff:8.8.8.8", true)]
    #[case("::127.0.0.1", false)]
    #[case("64:ff9b::7f00:1", false)]
    #[case("64:ff9b::808:808", true)]
    #[case("64:ff9b:1::808:808", false)]
    #[case("2002:7f00:1::", false)]
    #[case("2002:808:808::", true)]
    #[case("2001::1", false)]
    #[case("2001:db8::1", false)]
    #[case("2606:4700::1111", true)]
    #[case("fc00::1", false)]
    #[case("fd00:ec2::254", false)]
    #[case("fe80::1", false)]
    #[case("fec0::1", false)]
    #[case("ff02::1", false)]
    #[case("4000::1", false)]
    fn public_addresses_are_told_from_all_others(#[case] address: &str, #[case] public: bool) {
        assert_eq!(is_public(address.parse().unwrap()), public);
    }

    #[rstest]
    #[case("169.254.10.1", true)]
    #[case("::ffff:169.254.10.1", true)]
    #[case("fe80::1", true)]
    #[case("fd00:ec2::254", true)]
    #[case("10.0.0.1", false)]
    #[case("fd00::1", false)]
    #[case("::1", false)]
    fn link_local_addresses_are_told_from_private_ones(#[case] address: &str, #[case] is: bool) {
        assert_eq!(is_link_local(address.parse().unwrap()), is);
    }
}
