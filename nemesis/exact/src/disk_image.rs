//! An empty image in the format qcow2. QEMU keeps the state of a machine in such an image, although the machine has no disk.

/// Size of a cluster, the unit of allocation.
const CLUSTER_BITS: u32 = 16;
const CLUSTER: usize = 1 << CLUSTER_BITS;
/// Bytes of the header in version 3 of the format.
const HEADER_BYTES: u64 = 104;

/// The bytes of an empty image. Its clusters: the header, the table of reference counts, the reference counts, and the table of the
/// disk's clusters (QEMU, `docs/interop/qcow2.txt`).
pub(crate) fn empty() -> Vec<u8> {
    const CLUSTERS: usize = 4;
    let place = |cluster: usize| (cluster * CLUSTER) as u64;
    // Each field with its size in bytes.
    let fields = [
        (u64::from(u32::from_be_bytes(*b"QFI\xfb")), 4),
        (3, 4),
        // There is no other image below this one.
        (0, 8),
        (0, 4),
        (CLUSTER_BITS.into(), 4),
        // The size of the disk, and its encryption.
        (CLUSTER as u64, 8),
        (0, 4),
        // The table of the disk's clusters has one entry.
        (1, 4),
        (place(3), 8),
        (place(1), 8),
        (1, 4),
        // No snapshots.
        (0, 4),
        (0, 8),
        // No special features.
        (0, 8),
        (0, 8),
        (0, 8),
        // Reference counts have 2^4 bits.
        (4, 4),
        (HEADER_BYTES, 4),
    ];
    let header = fields.iter().flat_map(|(value, size)| value.to_be_bytes().into_iter().skip(8 - size));
    let mut image: Vec<u8> = header.collect();
    image.resize(CLUSTERS * CLUSTER, 0);
    image[CLUSTER..CLUSTER + 8].copy_from_slice(&place(2).to_be_bytes());
    for cluster in 0..CLUSTERS {
        let count = 2 * CLUSTER + 2 * cluster;
        image[count..count + 2].copy_from_slice(&1u16.to_be_bytes());
    }
    image
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_says_where_it_ends() {
        let image = empty();
        assert_eq!(&image[..4], b"QFI\xfb");
        assert_eq!(image[100..104], (HEADER_BYTES as u32).to_be_bytes());
        assert!(image[104..CLUSTER].iter().all(|&byte| byte == 0), "there are no extensions");
    }
}
